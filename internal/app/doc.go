// Package app is the assembly: it connects the three stages and the features of a program, and runs them. `cqrsflow
// serve`, `cqrsflow dev` and applications that embed cqrsflow all start through one function, in start.go. Read that
// file first. Package lifecycle stops the goroutines stage by stage, and then closes everything in the reverse order.
//
// The assembly imports no feature. Package program defines what a feature gets, and what it can return.
//
// Four types describe an application, from its source code to the running process:
//
//   - A program.Program is what the application consists of. It starts nothing.
//   - An [App] is a program with its settings, which can be run.
//   - A process.Env is what the roles of the running process share. Its Host is the part that needs no server.
//   - The program.Services are an Env with the three running stages, as features get them.
//
// [App] is also the entrance for calls from the application's own code, such as commands (commands.go).
package app
