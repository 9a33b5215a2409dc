// Package rebuild builds a new version of a projection's read model beside the one that readers see, and switches
// readers to it when it has caught up.
//
// It is an engine of cqrsflow: programs do not import it, and its API is not promised.
//
// The store assigns each version a unique number. A version also has a schema version, which the code defines: the
// layout of its tables or documents. So the same code can build another version of its schema version, after damage or
// an accepted data loss, and code with a new schema version builds its own version. A version is first building, then
// active, then retired.
//
// The request for a new version is recorded in the store (Store.Begin), and repeating it has no effect. Every process
// that runs projections has a Driver per projection. It checks the store, runs a member of a consumer group for each
// version that its code can fill, and tries to switch. The process that made the request, like any other, may end at
// any time.
//
// During a switch, the old version is held still while the two are compared. So readers never see less than they have
// seen before.
package rebuild
