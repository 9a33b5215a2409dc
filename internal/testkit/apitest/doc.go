// Package apitest provides the HTTP API with fakes behind it, for the tests of handlers, of the router and of the
// documents. A test creates a [Fixture], sets what the fakes return, and sends requests without a network.
//
// This package imports the packages that it helps to test, so their tests must be in external test packages.
package apitest
