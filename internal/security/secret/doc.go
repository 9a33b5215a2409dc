// Package secret keeps secrets out of logs, messages and JSON, and manages the keys in a configuration.
package secret
