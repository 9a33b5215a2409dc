package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keybackup"
	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/secret"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// restoreKeys implements program.KeyBackup.Restore.
func restoreKeys(
	ctx context.Context, system program.BackupSystem, source program.KeySource,
) (program.KeyRestorer, error) {
	target := keybackup.Target{BackupSystem: system, OpenStore: openStore}
	settings := system.Settings
	if system.Local && !settings.Has(keystore.KeysSetting) { // dev has not generated its wrapping key yet
		return keybackup.Restore(ctx, target, source)
	}

	if err := settings.RequireKeys("a restore of personal data", keystore.KeysSetting); err != nil {
		return nil, err
	}

	wrappingKeys, err := secret.ParseKeys(config.Of[Config](settings).Keys)
	if err != nil {
		return nil, settings.InvalidValue(keystore.KeysSetting, err)
	}

	if target.Wrapper, err = keystore.NewWrapper(wrappingKeys); err != nil {
		return nil, err
	}

	return keybackup.Restore(ctx, target, source)
}
