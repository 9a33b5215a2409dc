package datadir

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// This file reads and writes dev.json. A running `cqrsflow dev` keeps it in its data directory, so that client
// commands on the same machine can find it.

// Name is the file's name in the data directory. Lock is the name of the lock file that dev holds while it runs.
const (
	DevFileName = "dev.json"
	DevLockName = "dev.lock"
)

// DevFile is the content of dev.json. It contains secrets, so only its owner can read it.
type DevFile struct {
	PID int `json:"pid"`
	// Server and Ops are base URLs, Kafka is a broker's host:port.
	Server string `json:"server"`
	Ops    string `json:"ops"`
	Kafka  string `json:"kafka"`
	Prefix string `json:"prefix"`
	// Postgres is the embedded server's connection URL.
	Postgres string `json:"postgres"`
	// Token grants access to the operations port and to the HTTP API, where the caller is the principal "service:cli".
	// PrincipalKeys are the keys with which clients sign commands as that principal.
	Token         string `json:"token"`
	PrincipalKeys string `json:"principalKeys"`
	// Secrets are the secret settings of features that subcommands need, by key.
	Secrets map[string]string `json:"secrets,omitempty"`
	Started time.Time         `json:"started"`
}

// checkOwnership returns an error if dir contains a dev.json that cqrsflow did not create. The data directory can be
// any directory, so the file may belong to another program.
func checkOwnership(dir string) error {
	path := filepath.Join(dir, DevFileName)
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	if err != nil {
		return err
	}
	if len(content) == 0 { // A power failure can leave the file empty.
		return nil
	}

	var f DevFile
	if json.Unmarshal(content, &f) != nil || f.PID == 0 || f.Started.IsZero() {
		return fmt.Errorf("%w: cqrsflow needs the file %s, but did not create it and does not overwrite it: "+
			"move it, or choose another data directory", event.ErrConfig, path)
	}

	return nil
}

// WriteDevFile writes the file into dir atomically. It does not replace a file that cqrsflow did not create.
func WriteDevFile(dir string, f DevFile) error {
	if err := checkOwnership(dir); err != nil {
		return err
	}

	return safefile.Replace(filepath.Join(dir, DevFileName), DevFileName+".*", func(file *os.File) error {
		encoder := json.NewEncoder(file)
		encoder.SetIndent("", "  ")
		return encoder.Encode(f)
	})
}

// RemoveDevFile deletes the file, if it exists. It returns an error for a file that cqrsflow did not create.
func RemoveDevFile(dir string) error {
	if err := checkOwnership(dir); err != nil {
		return err
	}

	err := os.Remove(filepath.Join(dir, DevFileName))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}

	return err
}

// FindDevFile returns the file of the `cqrsflow dev` process that uses dir, or nil if there is no such process. A
// killed process leaves its file behind, so FindDevFile also requires that the lock is held and that the operations
// port accepts connections.
func FindDevFile(dir string) (*DevFile, error) {
	path := filepath.Join(dir, DevFileName)
	content, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}

	file := &DevFile{}
	if err := json.Unmarshal(content, file); err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	opsURL, err := url.Parse(file.Ops)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", path, err)
	}

	// The port alone proves nothing, because a process with another data directory may be listening on it.
	if safefile.IsLockFree(dir, DevLockName) {
		return nil, nil
	}

	conn, err := net.DialTimeout("tcp", opsURL.Host, time.Second)
	if err != nil {
		return nil, nil
	}

	return file, conn.Close()
}

// Settings returns the settings of a client that connects to this dev, by key. Explicit settings take precedence.
func (f *DevFile) Settings() map[string]string {
	settings := map[string]string{
		"server":         f.Server,
		"ops.url":        f.Ops,
		"token":          f.Token,
		"principal.keys": f.PrincipalKeys,
		"kafka.brokers":  f.Kafka,
		"prefix":         f.Prefix,
		"postgres.url":   f.Postgres,
	}
	maps.Copy(settings, f.Secrets)
	return settings
}
