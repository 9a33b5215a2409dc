// Package clock provides the application's time, and checks it against the clock of a server.
//
// Any single clock can be wrong, and an action that was taken too early cannot be undone. So a time counts as reached
// only if both the process and a server have reached it.
package clock

import "time"

// Clock is the clock of a process. The zero value shows the real time.
type Clock struct {
	// Local reads the machine's clock. If it is nil, time.Now is used.
	Local func() time.Time
	// Shift converts a real time to the application's time, which tests can advance. If it is nil, both are equal.
	Shift func(time.Time) time.Time
}

// Now returns the application's time according to this machine.
func (c Clock) Now() time.Time {
	if c.Local == nil {
		return c.At(time.Now())
	}

	return c.At(c.Local())
}

// At returns the application's time at the moment when a server's clock showed serverTime.
func (c Clock) At(serverTime time.Time) time.Time {
	if c.Shift == nil {
		return serverTime
	}

	return c.Shift(serverTime)
}

// Reached returns the latest application time that both this machine and a server have reached. serverTime is a recent
// reading of the server's clock.
func (c Clock) Reached(serverTime time.Time) time.Time {
	local, server := c.Now(), c.At(serverTime)
	if server.Before(local) {
		return server
	}

	return local
}
