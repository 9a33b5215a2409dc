package personaldata

import (
	"errors"
	"fmt"
	"io"
	"path"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/cmdline"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// declareLostCmd records keys as lost, so that readers continue without their data. The operator confirms that with the
// number of keys, so nothing happens if the system is not the one that the operator has just examined.
type declareLostCmd struct {
	keyStoreFlags
	Confirm     int64  `placeholder:"N" help:"Record the keys as lost, if there are exactly N. Without this flag, the keys are only shown."`
	All         bool   `help:"With --confirm: continue although PostgreSQL has none of the keys that the events need."`
	WrappingKey string `placeholder:"ID" help:"Select the keys that need this lost wrapping key, instead of the missing keys."`
	Show        uint32 `default:"20" placeholder:"N" help:"Number of keys to list (default 20)."`
}

// lostKeys is the output of declareLostCmd.
type lostKeys struct {
	keystore.ScanResult
	// Declared is the number of keys that the command has recorded as lost.
	Declared int64 `json:"declared"`
}

// nextStepsAfterLostKeys explains what an operator must do after keys were declared lost.
const nextStepsAfterLostKeys = `Readers now continue, and get empty fields from these events.
Current states and rows may still contain the data, but lose it when they are rebuilt.
Repeat all erasures since the keys went missing, because they may have missed these streams.
docs/runbook/missing-keys.md explains how to save or erase the remaining data.
`

func (c *declareLostCmd) Run(env *cmdline.Env) error {
	return c.withStore(env, "declare-lost", func(settings *config.Settings, store *keystore.Store) error {
		found, err := c.find(env, settings, store)
		if err != nil {
			return explainCancellation(err)
		}

		result := lostKeys{ScanResult: found}
		if c.Confirm != 0 {
			if result.Declared, err = c.declare(env, settings, store, found); err != nil {
				return explainCancellation(err)
			}
		}

		byTime := func(a, b keystore.Reference) int { return a.RecordedTime.Compare(b.RecordedTime) }
		slices.SortFunc(found.Listed, byTime)
		result.Listed = append([]keystore.Reference{}, found.Listed[:min(len(found.Listed), int(c.Show))]...)
		if err := c.Print(env, result, func(w io.Writer) { c.print(w, result) }); err != nil {
			return err
		}
		if c.Confirm == 0 && found.Missing > 0 {
			return cmdline.Failed{}
		}

		return nil
	})
}

// find returns the keys that the flags select. If the number in --confirm is right, the result lists all missing keys.
func (c *declareLostCmd) find(
	env *cmdline.Env, settings *config.Settings, store *keystore.Store,
) (keystore.ScanResult, error) {
	if c.WrappingKey != "" {
		count, listed, err := store.FindWrappedBy(env.Ctx, c.WrappingKey, int64(c.Show))
		return keystore.ScanResult{Needed: count, Missing: count, Listed: listed}, err
	}

	if err := settings.RequireKeys("personal-data declare-lost", "kafka.brokers"); err != nil {
		return keystore.ScanResult{}, cmdline.UsageError{Err: err}
	}

	client, err := settings.Kafka.NewClient()
	if err != nil {
		return keystore.ScanResult{}, err
	}
	defer client.Close()

	bar := cmdline.NewDisplay(env.Stderr).Bar("reading the log", 0)
	defer bar.Abandon()
	found, err := keystore.Scan(env.Ctx, keystore.ScanConfig{
		Client:      client,
		Prefix:      settings.General.Prefix,
		Logs:        env.Program.Logs, // an aggregate without marks may have had them in the past
		MaxListed:   max(c.Confirm, int64(c.Show)),
		FindMissing: store.FindMissing,
		Progress:    bar.Set,
	})
	if err != nil {
		return keystore.ScanResult{}, err
	}

	bar.Done()
	return found, nil
}

// declare checks the confirmation, and records the keys as lost.
func (c *declareLostCmd) declare(
	env *cmdline.Env, settings *config.Settings, store *keystore.Store, found keystore.ScanResult,
) (int64, error) {
	switch {
	case c.Confirm != found.Missing:
		return 0, fmt.Errorf("--confirm is %d, but there are %d such keys; nothing was changed: run the command "+
			"without --confirm to see them", c.Confirm, found.Missing)
	case c.WrappingKey == "" && found.Missing == found.Needed && !c.All:
		return 0, errors.New("PostgreSQL has none of the keys that the events need, so it is probably the wrong " +
			"database; nothing was changed: if all personal data is really lost, add --all")
	}

	details := fmt.Sprintf("%d keys", found.Missing)
	if err := cmdline.Record(env.Ctx, settings, "personal-data declare-lost", details); err != nil {
		return 0, err
	}

	if c.WrappingKey != "" {
		return store.DeclareWrappingKeyLost(env.Ctx, c.WrappingKey)
	}

	return store.DeclareLost(env.Ctx, found.Listed)
}

func (c *declareLostCmd) print(w io.Writer, result lostKeys) {
	count := cmdline.Count(result.Missing)
	switch {
	case c.WrappingKey != "":
		fmt.Fprintf(w, "%s keys need the wrapping key %s.\n", count, c.WrappingKey)
	case result.Missing == 0:
		fmt.Fprintf(w, "The events need %s keys, and none is missing.\n", cmdline.Count(result.Needed))
	default:
		fmt.Fprintf(w, "The events need %s keys, of which %s are missing, from %s to %s.\n",
			cmdline.Count(result.Needed), count, result.From.Format(time.RFC3339), result.To.Format(time.RFC3339))
	}

	if result.Missing == 0 {
		return
	}

	fmt.Fprintln(w, "\nSTREAM\tVERSION\tRECORDED\tSUBJECT")
	for _, key := range result.Listed {
		stream := path.Join(key.Tenant, key.Aggregate) + "/" + key.Stream
		recorded := key.RecordedTime.UTC().Format(time.RFC3339)
		fmt.Fprintf(w, "%s\t%d\t%s\t%s\n", stream, key.Version, recorded, key.Subject)
	}

	if unlisted := result.Missing - int64(len(result.Listed)); unlisted > 0 {
		fmt.Fprintf(w, "… and %s more; --show lists them\n", cmdline.Count(unlisted))
	}

	if c.Confirm == 0 {
		fmt.Fprintf(w, "\nNothing was changed. Try to restore these keys first: docs/runbook/missing-keys.md.\n"+
			"If that is impossible, repeat this command with --confirm %d.\n", result.Missing)
		return
	}

	fmt.Fprintf(w, "\nRecorded %s keys as lost.\n%s", cmdline.Count(result.Declared), nextStepsAfterLostKeys)
}
