package personaldata

import (
	"errors"
	"fmt"
	"io"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keybackup"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
)

// importKeysCmd brings back the keys that PostgreSQL has lost.
type importKeysCmd struct {
	keyStoreFlags
	File        string `arg:"" type:"path" help:"The key file that the latest backup has written."`
	OtherSystem bool   `help:"Accept the key file of the system from whose backup this system was restored."`
}

// nextStepsAfterImport explains what an operator must do after an import.
const nextStepsAfterImport = `Keys that are newer than the file may still be missing: personal-data declare-lost lists them.
Repeat all erasures that were requested while keys were missing, because they may have missed these streams.
`

// Run does not use withStore, because the tables do not exist yet if the database is new.
func (c *importKeysCmd) Run(env *cmdline.Env) (err error) {
	settings, stop, err := c.Settings.FindOrStart(env, "personal-data import-keys",
		"kafka.brokers", "postgres.url", keystore.KeysSetting)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return err
	}
	defer client.Close()

	store, err := openStore(settings)
	if err != nil {
		return err
	}
	defer store.Close()

	if err := cmdline.Record(env.Ctx, settings, "personal-data import-keys", ""); err != nil {
		return err
	}

	system := program.BackupSystem{Program: env.Program, Settings: settings, Client: client}
	imported, err := keybackup.Import(env.Ctx, system, store, c.File, c.OtherSystem)
	if err != nil {
		return explainCancellation(err)
	}

	return c.Print(env, imported, func(w io.Writer) {
		fmt.Fprintf(w, "Read %s keys, of which %s were new or changed. Recorded erasures destroyed %s keys again.\n%s",
			cmdline.Count(imported.Read), cmdline.Count(imported.Changed), cmdline.Count(imported.ErasedAgain),
			nextStepsAfterImport)
	})
}
