package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/erasure"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/lifecycle"
	"github.com/cqrsflow/cqrsflow/internal/process"
	"github.com/cqrsflow/cqrsflow/topology"
)

// startCopyingKeys makes the store of the role "command" copy new keys to Kafka.
func startCopyingKeys(env *process.Env, store *keystore.Store) error {
	writer, err := newKeyCopyWriter(env.Kafka, topology.KeysTopic(env.Settings.General.Prefix))
	if err != nil {
		return err
	}

	store.CopyKeys = writer.Write
	env.Group.Defer("copies of keys", writer.Close)
	return nil
}

// startRecoveringKeys makes the role "project" recover missing keys from their copies. The read models must be open.
func startRecoveringKeys(services *program.Services, store *keystore.Store) error {
	projection, err := services.Consumers.ReadModel(erasure.Name)
	if err != nil {
		return err
	}

	recovery := keyRecovery{
		Client:     services.Client,
		Topic:      topology.KeysTopic(services.Settings.General.Prefix),
		Keys:       store,
		Index:      service{services}.store(),
		AwaitIndex: func(ctx context.Context) error { return services.Consumers.AwaitProjection(ctx, projection) },
		Log:        services.Log,
	}
	services.Group.Go(lifecycle.Intake, "missing keys of personal data", recovery.Run)
	table := keystore.KeysTable(namesOf(services.Settings))
	services.Consumers.RecreateWhenLost(table, func(ctx context.Context) error {
		return createTables(ctx, services.Settings, store)
	})
	return nil
}
