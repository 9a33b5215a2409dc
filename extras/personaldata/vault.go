package personaldata

import (
	"context"

	"github.com/cqrsflow/cqrsflow/extras/personaldata/internal/keystore"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/model/personal"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/pg"
)

// vault implements program.Vault.
type vault struct {
	*keystore.Store
	names pg.Names
}

func (v vault) LostErasures(ctx context.Context) (personal.Erasures, error) {
	return v.Store.LostErasures(ctx, v.names)
}

func (v vault) FindErasures(ctx context.Context, keys []personal.Key) (personal.Erasures, error) {
	return v.Store.FindErasures(ctx, v.names, keys)
}

func (vault) EraseSubject(ctx context.Context, services *program.Services, subject string) error {
	return service{services}.eraseAccount(ctx, subject)
}
