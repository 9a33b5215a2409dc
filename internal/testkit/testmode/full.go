//go:build full

package testmode

// Full reports whether the slow tests are enabled.
const Full = true
