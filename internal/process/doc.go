// Package process contains what all roles and features of one running process share. A [Host] exists before any server
// has been started, and an [Env] once the addresses of the servers are known.
//
// It also derives the resources of a system from the settings: the topics, the schemas and the database. It verifies
// that those fit the program, both when a process starts and for the command line.
//
// The package knows neither the stages nor the features. Package app creates both values, and passes them to the
// constructors.
package process
