package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow/internal/app"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/topology"
)

// startCopyingKeys makes the store of the role "command" copy new keys to Kafka.
func startCopyingKeys(p *app.Process, store *keystore.Store) error {
	writer, err := newKeyCopyWriter(p.Kafka, topology.KeysTopic(p.Settings.General.Prefix))
	if err != nil {
		return err
	}

	store.CopyKeys = writer.Write
	p.Group.Defer("copies of keys", writer.Close)
	return nil
}

// startRecoveringKeys makes the role "project" recover missing keys from their copies. The read models must be open.
func startRecoveringKeys(p *app.Process, store *keystore.Store) error {
	projection, err := p.Consumers().ReadModel(erasure.Name)
	if err != nil {
		return err
	}

	recovery := keyRecovery{
		Client:     p.Client,
		Topic:      topology.KeysTopic(p.Settings.General.Prefix),
		Keys:       store,
		Index:      service{p}.store(),
		AwaitIndex: func(ctx context.Context) error { return p.Consumers().AwaitProjection(ctx, projection) },
		Log:        p.Log,
	}
	p.Group.Go(lifecycle.Intake, "missing keys of personal data", recovery.Run)
	p.RecreateWhenLost(keystore.KeysTable(namesOf(p.Settings)), func(ctx context.Context) error {
		return createTables(ctx, p, store)
	})
	return nil
}
