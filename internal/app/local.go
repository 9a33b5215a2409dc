package app

import (
	"context"
	"os"
	"path/filepath"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/app/datadir"
	"github.com/cqrsflow/cqrsflow/internal/config/devfile"
)

// Secret sets *value to the content of a file in the data directory. If the file does not exist, Secret creates it with
// a random secret that begins with prefix. Secret does nothing unless the process is Local and *value is empty.
func (p *Process) Secret(value *string, file, prefix string) (err error) {
	if !p.Local || *value != "" {
		return nil
	}

	if err := datadir.Claim(p.Settings, datadir.Secrets); err != nil {
		return err
	}

	path := filepath.Join(p.Settings.General.Data, datadir.Secrets, file)
	*value, err = datadir.EnsureSecret(path, prefix)
	return err
}

// DevFile returns the addresses and secrets that the command line needs to use a Local process and its servers.
func (p *Process) DevFile() devfile.File {
	settings := p.Settings
	return devfile.File{
		PID:           os.Getpid(),
		Server:        p.URL,
		Ops:           baseURL(p.opsPort.Addr().String()),
		Kafka:         settings.Kafka.Brokers[0],
		Prefix:        settings.General.Prefix,
		Postgres:      settings.Postgres.URL,
		Token:         settings.Client.Token,
		PrincipalKeys: settings.Principals.Keys,
		Started:       time.Now().UTC(),
	}
}

// writeDevFile writes the DevFile to the data directory. The file is removed after the roles have stopped.
func (p *Process) writeDevFile(context.Context) error {
	dir := p.Settings.General.Data
	if err := devfile.Write(dir, p.DevFile()); err != nil {
		return err
	}

	p.Group.OnClose(devfile.Name, func() error { return devfile.Remove(dir) })
	return nil
}
