package personaldata

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// keyStoreFlags are the flags of the subcommands that work directly on the table of keys.
type keyStoreFlags struct {
	cmdline.OutputFlags
	Settings cmdline.Settings `embed:""`
}

func newKeyStoreFlags(prog *program.Program, extraSections ...string) keyStoreFlags {
	return keyStoreFlags{Settings: cmdline.DecryptingSettings(prog, append(extraSections, "General")...)}
}

// withStore calls use with the key store of the configured system, or of a running or stopped dev. It fails if the
// tables do not exist, because the settings then probably name the wrong database.
func (f *keyStoreFlags) withStore(
	env *cmdline.Env, name string, use func(*config.Settings, *keystore.Store) error,
) (err error) {
	settings, stop, err := f.Settings.FindOrStart(env, "personal-data "+name, "postgres.url", keystore.KeysSetting)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, stop()) }()

	store, err := openStore(settings)
	if err != nil {
		return err
	}
	defer store.Close()

	server, err := store.Server(env.Ctx)
	if err != nil {
		return err
	}
	if !server.HasTables {
		return fmt.Errorf("%w: the table %s does not exist: check %s and %s; if they are right, start the system first",
			event.ErrConfig, keystore.KeysTable(namesOf(settings)),
			settings.Name("postgres.url"), settings.Name("prefix"))
	}

	return use(settings, store)
}

type statusCmd struct{ keyStoreFlags }

func (c *statusCmd) Run(env *cmdline.Env) error {
	return c.withStore(env, "status", func(_ *config.Settings, store *keystore.Store) error {
		status, err := store.Status(env.Ctx)
		if err != nil {
			return err
		}

		if err := c.Print(env, status, func(w io.Writer) { printStatus(w, status) }); err != nil {
			return err
		}

		return store.CheckWrappingKeys(env.Ctx)
	})
}

func printStatus(w io.Writer, status keystore.Status) {
	fmt.Fprintf(w, "Data keys: %s live, %s erased, %s lost\n",
		cmdline.Count(status.Live), cmdline.Count(status.Erased), cmdline.Count(status.Lost))
	if status.Retained > 0 {
		fmt.Fprintf(w, "Erased keys that are retained for reactors, subscribers and outbound topics: %s\n",
			cmdline.Count(status.Retained))
	}

	fmt.Fprintln(w)
	fmt.Fprintln(w, "WRAPPING KEY\tDATA KEYS\tSTATE")
	for _, key := range status.WrappingKeys {
		state := "not current"
		switch {
		case key.Current:
			state = "current"
		case !key.Configured:
			state = "NOT configured"
		}

		fmt.Fprintf(w, "%s\t%s\t%s\n", key.ID, cmdline.Count(key.Keys), state)
	}
}

type rotateCmd struct{ keyStoreFlags }

func (c *rotateCmd) Run(env *cmdline.Env) error {
	return c.withStore(env, "rotate", func(settings *config.Settings, store *keystore.Store) error {
		if err := cmdline.Record(env.Ctx, settings, "personal-data rotate", ""); err != nil {
			return err
		}

		bar := cmdline.NewDisplay(env.Stderr).Bar("rotating", 0)
		defer bar.Abandon()

		rotation, err := store.Rotate(env.Ctx, bar.Set)
		if err != nil {
			return explainCancellation(err)
		}

		bar.Done()
		err = c.Print(env, rotation, func(w io.Writer) {
			fmt.Fprintf(w, "Wrapped %s data keys with the key %s.\n",
				cmdline.Count(rotation.Rewrapped), rotation.WrappingKey)
			if rotation.Remaining == 0 {
				fmt.Fprintln(w, "No data key needs another wrapping key. Take a backup before you remove the old one.")
			}
		})
		return errors.Join(err, explainRemaining(rotation))
	})
}

// explainRemaining returns an error if a rotation is not complete.
func explainRemaining(rotation keystore.Rotation) error {
	switch {
	case len(rotation.Damaged) > 0:
		return fmt.Errorf("%d data keys still need an old wrapping key, which does not open these: %s; see "+
			"docs/runbook/missing-keys.md", rotation.Remaining, strings.Join(rotation.Damaged, ", "))
	case rotation.Remaining > 0:
		return fmt.Errorf("%d data keys still need an old wrapping key: make sure that %s is the first key of all "+
			"processes, and repeat this command", rotation.Remaining, rotation.WrappingKey)
	default:
		return nil
	}
}

// explainCancellation replaces context.Canceled, which would be reported as success.
func explainCancellation(err error) error {
	if errors.Is(err, context.Canceled) {
		return errors.New("interrupted before the end; repeat the command to continue")
	}

	return err
}
