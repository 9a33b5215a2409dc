//go:build !race

package testmode

// Race reports whether the tests were built with the race detector, which makes them about ten times slower.
const Race = false
