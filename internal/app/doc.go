// Package app assembles a program from its parts, and runs it. There is one start sequence (Process.start), for
// `cqrsflow serve`, for `cqrsflow dev`, and inside another program. Everything stops in the reverse order, in the
// stages of package lifecycle.
//
// The core knows no feature. A feature describes itself in a Feature, and joins the start through Process.At.
package app
