// Package totp implements second factors: codes that change over time (RFC 6238), and recovery codes for lost devices.
// It stores nothing. The caller records the last time step used and the remaining recovery codes.
package totp
