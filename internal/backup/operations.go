package backup

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/topology"
)

const (
	// operationsFile has a line for each operation that was recorded since the previous increment.
	operationsFile = "operations.jsonl.zst"
	// restoreVerb is the name under which a restore is recorded.
	restoreVerb jobs.Verb = "restore"
	// excludedPrincipal replaces an author who belongs to an excluded tenant.
	excludedPrincipal = "removed"
)

func (s *system) operations() *operations.Log { return operations.New(s.client, s.kafka, s.prefix) }

// saveOperations copies the new operations. It runs after the pending work has been read, so that the backup has the
// operation for each job that it knows as dropped.
func (t *incrementWriter) saveOperations(ctx context.Context) error {
	if err := t.topology.CheckOperationsTopic(ctx); err != nil {
		return err
	}

	out, err := createFile(filepath.Join(t.dir, operationsFile), t.prefix)
	if err != nil {
		return err
	}

	readErr := t.operations().ReadAfter(ctx, t.LastOperation, func(op jobs.Operation) error {
		t.LastOperation = op.ID
		out.Lines++
		return out.json.Encode(op)
	})
	closeErr := out.close()
	if out.Lines > 0 {
		t.Operations = &out.file
	}

	return errors.Join(readErr, closeErr)
}

// eachOperation calls visit for the operations of the increment, in their recorded order.
func (m *manifest) eachOperation(visit func(jobs.Operation) error) error {
	if m.Operations == nil {
		return nil
	}

	return eachLine(filepath.Join(m.dir, operationsFile), func(line []byte) error {
		var op jobs.Operation
		if err := json.Unmarshal(line, &op); err != nil {
			return err
		}
		if op.ID == "" || op.Verb == "" {
			return errors.New("the operation lacks its ID or its verb")
		}

		return visit(op)
	})
}

// checkSurvivingOperations returns an error if the target has operations, which the options would have to change.
// Otherwise, these operations stay, because they include the drops since the backup.
func (r *Restorer) checkSurvivingOperations(ctx context.Context) error {
	if r.tenant == "" && len(r.renamed) == 0 && len(r.WithoutTenants) == 0 {
		return nil
	}

	topic := topology.OperationsTopic(r.prefix)
	if exists, err := topology.Exists(ctx, r.client, topic); err != nil || !exists {
		return err
	}

	return r.operations().ReadAfter(ctx, "", func(op jobs.Operation) error {
		if len(op.Targets) == 0 {
			return nil
		}

		return fmt.Errorf("%w: %s names the jobs of a former system, and --tenant, --without-tenant and "+
			"--rename-aggregate cannot change its records: choose another prefix, or delete that topic",
			event.ErrConfig, topic)
	})
}

// writeOperations writes the operations that the topic lacks, and then records this attempt at the restore.
func (w *writer) writeOperations(ctx context.Context) error {
	log := w.operations()
	ledger, err := log.Ledger(ctx, 0)
	if err != nil {
		return err
	}

	add := func(saved jobs.Operation) error {
		op, isRestored := w.placeOperation(saved)
		if !isRestored || ledger.Action(op.ID) != nil {
			return nil
		}

		rec := operations.RecordOf(w.prefix, op)
		w.records = append(w.records, rec)
		w.bytes += len(rec.Value)
		if w.bytes < batchBytes {
			return nil
		}

		return w.commit(ctx)
	}
	for _, increment := range w.manifests {
		if err := increment.eachOperation(add); err != nil {
			return err
		}
	}

	if len(w.records) > 0 {
		if err := w.commit(ctx); err != nil {
			return err
		}
	}

	_, err = log.Append(ctx, jobs.Operation{Action: jobs.Action{Verb: restoreVerb, Details: w.describeSource()}})
	return err
}

func (r *Restorer) describeSource() string {
	if r.lastManifest == nil {
		return "the events of another store"
	}

	return "the backup of " + r.lastManifest.Taken.Format(time.RFC3339)
}

// placeOperation returns an operation in its restored form. An operation that names only jobs or imports of excluded
// tenants is not restored.
func (r *Restorer) placeOperation(saved jobs.Operation) (op jobs.Operation, isRestored bool) {
	op = saved
	op.Database = "" // The unfinished jobs of a redo are among the pending work, so it must not create them again.
	if newExcluder(r.Options).principalOfTenant(op.Author.Principal) {
		op.Author = jobs.Author{Principal: excludedPrincipal}
	}

	op.Targets = nil
	for _, target := range saved.Targets {
		if !slices.Contains(r.WithoutTenants, target.Address().Tenant) {
			op.Targets = append(op.Targets, r.placeTarget(target))
		}
	}

	op.Imports = nil
	for _, file := range saved.Imports {
		if !slices.Contains(r.WithoutTenants, file.Tenant) {
			file.Tenant = cmp.Or(file.Tenant, r.tenant)
			op.Imports = append(op.Imports, file)
		}
	}

	return op, len(op.Targets)+len(op.Imports) > 0 || len(saved.Targets)+len(saved.Imports) == 0
}

// placeTarget gives a target the new address of its stream. The ID of an event's job depends on that address, so it
// changes, too. The partition and the offset remain those of the former log, because they identify nothing.
func (l *layout) placeTarget(target jobs.Target) jobs.Target {
	former := target.Address()
	current, err := l.address(former)
	if err != nil { // The target has no stream, or the application cannot have that stream.
		return target
	}

	target.Log = current.Log()
	target.Stream = current.Key()

	consumer := target.ID.Consumer()
	versionAndTime, isEvent := strings.CutPrefix(target.Input, former.String()+"/")
	if isEvent && target.ID == jobs.NewID(consumer, target.Input) {
		target.Input = current.String() + "/" + versionAndTime
		target.ID = jobs.NewID(consumer, target.Input)
	}

	return target
}
