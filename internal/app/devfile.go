package app

import (
	"os"
	"time"

	"github.com/cqrsflow/cqrsflow/internal/config/datadir"
)

// devFile returns the addresses and secrets that the command line needs to use a Local process and its servers.
func (s *system) devFile() datadir.DevFile {
	settings := s.Settings
	secrets := map[string]string{}
	for _, feature := range s.Program.Features {
		for key := range feature.CommandLine.ClientSecrets {
			secrets[key] = settings.Text(key)
		}
	}

	return datadir.DevFile{
		PID:           os.Getpid(),
		Server:        s.URL,
		Ops:           s.opsURL,
		Kafka:         settings.Kafka.Brokers[0],
		Prefix:        settings.General.Prefix,
		Postgres:      settings.Postgres.URL,
		Token:         settings.Client.Token,
		PrincipalKeys: settings.Principals.Keys,
		Secrets:       secrets,
		Started:       time.Now().UTC(),
	}
}

// writeDevFile writes the DevFile to the data directory. The file is removed after the roles have stopped. It
// also keeps that file, the secrets and the data of the process out of Git.
func (s *system) writeDevFile() error {
	dir := s.Settings.General.Data
	if err := datadir.GitIgnore(dir); err != nil {
		return err
	}

	if err := datadir.WriteDevFile(dir, s.devFile()); err != nil {
		return err
	}

	s.Group.OnClose(datadir.DevFileName, func() error { return datadir.RemoveDevFile(dir) })
	return nil
}
