// Package cmdline contains what command-line programs and their subcommands share, both those of package cli and those
// of features.
//
// A [Tool] parses the arguments, runs the selected subcommand, prints its error and chooses the exit code. A subcommand
// is a struct that the parser (kong) fills with the arguments. It has the method Run(*Env) error, and finds here its
// flags for settings and output, clients for a running system, and a [Display] for the progress of long operations.
package cmdline
