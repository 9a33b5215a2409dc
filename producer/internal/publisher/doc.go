// Package publisher writes encoded commands to their topics, and waits for their outcomes. It is the engine of package
// producer, and of everything else that sends commands.
package publisher
