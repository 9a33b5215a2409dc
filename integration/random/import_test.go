//go:build integration || full

package random_test

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/integration/internal/harness"
	bankv1 "github.com/cqrsflow/cqrsflow/integration/random/internal/bank/v1"
)

// billByImport sends a bill as a row of a file. The operator kills an import that takes too long, and repeats it.
func (r *run) billByImport(s step) {
	to := account(s.tenantName(), s.accountName(0))
	index := r.addCall(call{stream: to, event: &bankv1.Credited{Ref: s.ref(), Amount: 2}})
	attempt := func(lifetime time.Duration) (isImported bool) {
		r.restoring.RLock() // a restore would undo the row between the two imports
		defer r.restoring.RUnlock()
		if !r.importBill(s.ref(), to, lifetime) {
			return false
		}

		r.logf("%s is imported", s.ref())
		r.journal.record(func(f *facts) { f.calls[index].accepted = time.Now() })

		// The law of the effects finds it if the corrected row takes effect, too. Until a torn transaction has been
		// repaired, the history can lack the first effect.
		if r.firstTearAt.Load() == nil {
			r.importBill(s.ref(), account(to.tenant, s.accountName(1)), lifetime)
		}

		return true
	}

	for _, lifetime := range []time.Duration{time.Duration(s.choice) * 20 * time.Millisecond, 5 * time.Second} {
		if r.ctx.Err() != nil || attempt(lifetime) {
			return
		}
	}
}

// importBill reports whether an import has succeeded within its lifetime.
func (r *run) importBill(ref string, to stream, lifetime time.Duration) bool {
	file := filepath.Join(r.t.TempDir(), "bills.csv")
	r.must(os.WriteFile(file, fmt.Appendf(nil, "account,ref,amount\n%s,%s,2\n", to.id, ref), 0o600))

	d := r.deployed()
	process := harness.StartProgram(r.t, r.executable(d), "import", r.commandSettings(d),
		"import", "account/adjust", file, "--stream", "account", "--key", "ref", "--tenant", to.tenant, "--no-wait",
		"--notify", strings.Join(movable, ","), "--deadlines", "hold", "--overdue", "fire")

	ctx, cancel := context.WithTimeout(r.ctx, lifetime)
	defer cancel()
	select {
	case <-process.Ended():
	case <-ctx.Done():
		_ = process.Kill9() // it may just have ended
	}

	return process.Exit(r.t) == 0
}
