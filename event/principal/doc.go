// Package principal identifies the sender of a command.
//
// A [Principal] is a user or a service. Within a process, a context carries the principal: see [NewContext] and
// [FromContext]. A service that works for several tenants selects a tenant with [WithTenant].
//
// In Kafka, a signature proves the principal of a command. See
// https://github.com/cqrsflow/cqrsflow/blob/main/docs/format/principal.md for its format.
package principal
