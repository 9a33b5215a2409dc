// Package secret keeps secrets out of logs, messages and JSON, and parses and uses the keys that are configured.
package secret
