package load

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/imports/internal/plan"
	"github.com/cqrsflow/cqrsflow/internal/kafka/operations"
	"github.com/cqrsflow/cqrsflow/internal/operator/jobs"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/readstore"
)

// Verb is that of an import in the record of operations.
const Verb jobs.Verb = "import"

// pastImport summarizes the recorded runs of an import.
type pastImport struct {
	// flags contains the flags of each file of the latest run. It is empty if 0.2.0 has made that run.
	flags [][]string
	// command is the type that the latest run of an import without code has sent.
	command string
	digits  plan.Digits
}

// pastImports contains the imports of a tenant, by name.
type pastImports map[string]*pastImport

func (r *run) operations() *operations.Log { return operations.New(r.Client, r.Kafka, r.Prefix) }

// readPastImports reads the record of operations, which backups contain.
func (r *run) readPastImports(ctx context.Context) (past pastImports, err error) {
	err = retry(ctx, func() error {
		past = pastImports{}
		return r.operations().ReadAfter(ctx, "", func(op jobs.Operation) error {
			if op.Verb == Verb {
				past.add(op, r.Plan.Tenant)
			}

			return nil
		})
	})
	return past, err
}

func (p pastImports) add(op jobs.Operation, tenant string) {
	// A record without Imports has the name only in its details.
	name, _, _ := strings.Cut(op.Details, " with ")
	if op.Imports == nil && p[name] == nil {
		_, command, _ := strings.Cut(name, "/")
		p[name] = &pastImport{command: command}
	}

	isInRun := map[string]bool{}
	for _, file := range op.Imports {
		if file.Tenant != tenant {
			continue
		}

		if p[file.Name] == nil {
			p[file.Name] = &pastImport{}
		}

		past := p[file.Name]
		if !isInRun[file.Name] {
			isInRun[file.Name] = true
			past.flags = nil
		}

		past.flags = append(past.flags, file.Flags)
		past.command = file.Command
		past.digits.Merge(file.Digits)
	}
}

// record appends this run to the record of operations.
func (r *run) record(ctx context.Context) error {
	op := jobs.Operation{Verb: Verb}
	var names []string
	for _, file := range r.Plan.Files {
		if !slices.Contains(names, file.Name) {
			names = append(names, file.Name)
		}

		op.Imports = append(op.Imports, jobs.Import{
			Name: file.Name, Tenant: r.Plan.Tenant, Command: file.Command, Flags: file.Flags, Digits: file.Digits,
		})
	}

	op.Details = fmt.Sprintf("%s with %d commands", strings.Join(names, ", "), r.Plan.Commands)
	_, err := r.operations().Append(ctx, op)
	return err
}

// checkRows returns an error if rows might take effect again, because they cannot be recognized.
func (h *history) checkRows(ctx context.Context) error {
	past, err := h.readPastImports(ctx)
	if err != nil {
		return err
	}

	for _, file := range h.Plan.Files {
		if file.IsRenamed {
			err = h.checkFormerName(ctx, file)
		}
		if err == nil && !h.NewFlags {
			err = h.checkIdentity(ctx, file, past)
		}
		if err != nil {
			return err
		}
	}

	if h.ZerosDiffer {
		return nil
	}

	return h.checkZeros(ctx, past)
}

// checkIdentity returns an error if rows of a file may have taken effect with other IDs than they have now.
func (h *history) checkIdentity(ctx context.Context, file *plan.File, past pastImports) error {
	if own := past[file.Name]; own != nil {
		isSame := func(flags []string) bool { return slices.Equal(flags, file.Flags) }
		if len(own.flags) == 0 || slices.ContainsFunc(own.flags, isSame) {
			return nil
		}

		return h.refuseIfImported(ctx, file.Name, fmt.Errorf("%w: %s: the import %s has last run with %s, but now has "+
			"%s. Other flags can give a row another key, so that it takes effect twice. Use the same flags, or add "+
			"--new-flags if no row of this file has been imported with others",
			event.ErrInvalid, file.Path, file.Name, describe(own.flags[0]), describe(file.Flags)))
	}

	if file.Command == "" {
		return nil
	}

	for name, other := range past {
		if !h.mayBeFormerName(name, other.command, file) {
			continue
		}

		former := strings.TrimPrefix(name, h.Plan.Targets[file.Command].Name+"/")
		refusal := fmt.Errorf("%w: %s: rows have been imported as %s, which no longer exists. If %s has replaced it, "+
			"add --renamed-from %[3]s, so that these rows do not take effect again. Otherwise add --new-flags",
			event.ErrInvalid, file.Path, former, file.Name)
		if err := h.refuseIfImported(ctx, name, refusal); err != nil {
			return err
		}
	}

	return nil
}

// mayBeFormerName reports whether a past import without code, which has last sent a type of command, may be that of a
// file. A release can rename a command, and a restore an aggregate type.
func (h *history) mayBeFormerName(name, command string, file *plan.File) bool {
	target := h.Plan.Targets[file.Command]
	aggregate, _, _ := strings.Cut(name, "/")
	for _, log := range h.Logs {
		if aggregate != target.Name && log.Member(aggregate) != nil {
			return false
		}
	}

	_, isHandled := target.CommandOf(command)
	return command == file.Command || (command != "" && !isHandled)
}

func describe(flags []string) string {
	if len(flags) == 0 {
		return "no flags"
	}

	return "`" + strings.Join(flags, " ") + "`"
}

// refuseIfImported returns refusal unless no row of an import has taken effect, so that no row can do so again.
func (h *history) refuseIfImported(ctx context.Context, name string, refusal error) error {
	hasRows, err := h.hasRowsOf(ctx, name)
	if err != nil || !hasRows {
		return err
	}

	return refusal
}

func (h *history) hasRowsOf(ctx context.Context, name string) (hasRows bool, err error) {
	err = h.query(ctx, func() (err error) {
		hasRows, err = readstore.HasCommandsWithEvents(ctx, *h.Pool, plan.IDsOf(name).Prefix())
		return err
	})
	return hasRows, err
}

// checkFormerName returns an error if --renamed-from names an import that has never run, because a misspelt name would
// give all rows new IDs.
func (h *history) checkFormerName(ctx context.Context, file *plan.File) error {
	hasRows, err := h.hasRowsOf(ctx, file.Name)
	if err != nil || hasRows {
		return err
	}

	return fmt.Errorf("%w: --renamed-from: no row has been imported as %s", event.ErrInvalid, file.Name)
}
