// Package publisher writes encoded commands to their topics, and waits for their outcomes. It is the engine of package
// producer, and of everything else that sends commands.
//
// # Overload
//
// A command is refused before it is published if its outcome is not expected within the wait of its caller.
//
//   - The estimate is the time that the waiting commands of the partition need. While commands arrive faster than they
//     are decided, it is multiplied by 2.5, because those of other partitions can overtake the new one, and the pace
//     varies.
//   - A partition without an owner is not overloaded, so a takeover causes no refusals.
//   - Commands that were published elsewhere count from the moment when the process publishes a command behind them.
package publisher
