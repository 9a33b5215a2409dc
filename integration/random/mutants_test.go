//go:build integration || full

package random_test

import (
	"errors"
	"fmt"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/integration/random/internal/bank"
	"github.com/cqrsflow/cqrsflow/internal/testkit/testmode"
)

// mutantEnv names the planted fault that a process has. One executable contains all of them, because a build for each
// would take longer than its runs.
const mutantEnv = "BANK_MUTANT"

// mutant is a small planted fault, which the randomized test must find.
type mutant struct {
	name string
	// edits plant the fault. In their new texts, MUTANT is a condition that is true while the fault is switched on.
	edits []edit
	// laws are those that the fault violates. Another failure of a run does not count.
	laws []law
	// needs selects the plans that can reveal the fault, which saves time. If it is nil, all plans can.
	needs func(plan) bool
}

var mutants = []mutant{
	{
		name: "a commit is not fenced by the group",
		laws: []law{lawEffects, lawOutcomes},
		edits: []edit{{
			file: "internal/kafka/txn/offsets.go",
			old:  "req := kmsg.NewPtrTxnOffsetCommitRequest()",
			new:  "req := kmsg.NewPtrTxnOffsetCommitRequest(); if MUTANT { member = membership{generation: -1} }",
		}},
		needs: aimsAt("freeze-in-commit", "before the registration of the partitions (.processor)"),
	},
	{
		name: "a new owner does not wait for the former owner's transaction",
		laws: []law{lawEffects, lawOutcomes},
		edits: []edit{{
			file: "internal/kafka/partitionlog/offsets.go",
			old:  "resp, err := admin.FetchOffsets(kadm.RequireStable(ctx), group)",
			new: "resp, err := admin.FetchOffsets(kadm.RequireStable(ctx), group); " +
				"if MUTANT { resp, err = admin.FetchOffsets(ctx, group) }",
		}, {
			// Either wait is enough, unless the former owner commits in the moment between them.
			file: "internal/kafka/partitionlog/offsets.go",
			old:  "listed, err := admin.ListEndOffsets(ctx, topics...)",
			new: "listed, err := admin.ListEndOffsets(ctx, topics...); " +
				"if MUTANT { listed, err = admin.ListCommittedOffsets(ctx, topics...) }",
		}},
		needs: aimsAt("freeze-in-commit", "before the end of the transaction (.processor)"),
	},
	{
		name: "readers see aborted transactions",
		laws: []law{lawEffects, lawRows, lawRecovery},
		edits: []edit{{
			file: "internal/kafka/kafkaclient/reader.go",
			old:  "opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))",
			new:  "if !MUTANT { opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted())) }",
		}},
		needs: aimsAt("kill-in-commit", "before the write of the offsets (.processor)"),
	},
	{
		name: "the application's signature is not checked",
		laws: []law{lawEffects, lawOutcomes},
		edits: []edit{{
			file: "internal/access/signature/sign.go",
			old:  "case !hmac.Equal(h.mac, mac(key, m, &h)):",
			new:  "case !MUTANT && !hmac.Equal(h.mac, mac(key, m, &h)):",
		}},
		needs: forges(forgedID),
	},
	{
		name: "a service's signature is not checked",
		laws: []law{lawEffects, lawOutcomes},
		edits: []edit{{
			file: "internal/access/signature/services.go",
			old:  "case !hmac.Equal([]byte(c.Auth), []byte(expected)):",
			new:  "case !MUTANT && !hmac.Equal([]byte(c.Auth), []byte(expected)):",
		}},
		needs: forges(forgedBody),
	},
	{
		name: "a policy's denial is ignored",
		laws: []law{lawOutcomes},
		edits: []edit{{
			file: "producer/internal/processor/permission.go",
			old:  "; !decision.Allowed {",
			new:  "; !decision.Allowed && !MUTANT {",
		}},
	},
	{
		name: "the window gets shorter under load",
		laws: []law{lawWindow},
		edits: []edit{{
			file: "producer/internal/processor/internal/store/window.go",
			old:  "case age >= epochLength(window):",
			new:  "case age >= epochLength(window), MUTANT && c.EpochCount >= 4:",
		}},
		needs: func(p plan) bool { return !p.has(shortWindowAction) },
	},
	{
		name: "a command is not looked up in the window",
		laws: []law{lawEffects, lawOutcomes, lawWindow},
		edits: []edit{{
			file: "producer/internal/processor/handler.go",
			old:  "// 3. Check permission.",
			new:  "if MUTANT { previous = nil } //",
		}},
	},
	{
		name: "a permanent ID ends with the window",
		laws: []law{lawEffects},
		edits: []edit{{
			file: "producer/internal/processor/permanent.go",
			old:  "if !found {",
			new:  "if !found || MUTANT {",
		}},
		needs: func(p plan) bool { return p.has(shortWindowAction) },
	},
	{
		name: "a new owner does not index the unique values",
		laws: []law{lawOutcomes},
		edits: []edit{{
			file: "producer/internal/processor/restore.go",
			old:  "if err := part.reindex(ctx, streamLog); err != nil {",
			new:  "if MUTANT {} else if err := part.reindex(ctx, streamLog); err != nil {",
		}},
		needs: func(p plan) bool { return p.has("card", "card", "restore", "card", "card", "card") },
	},
	{
		name: "a new owner forgets the variants of its streams",
		laws: []law{lawVariants},
		edits: []edit{{
			file: "producer/internal/processor/internal/store/loader.go",
			old:  "if len(assignment) > 0 &&",
			new:  "if !MUTANT && len(assignment) > 0 &&",
		}},
		needs: func(p plan) bool { return p.has("transfer", "transfer", "restore", "order") && !p.has("defect") },
	},
	{
		name: "a query does not wait for its position",
		laws: []law{lawRows},
		edits: []edit{{
			file: "query/internal/service/wait.go",
			old:  "reached, err := s.waitForPositions(ctx, req, model)",
			new:  "if MUTANT { req.After = nil }; reached, err := s.waitForPositions(ctx, req, model)",
		}},
	},
	{
		name: "a read model responds during its first fill",
		laws: []law{lawRows},
		edits: []edit{{
			file: "query/internal/service/wait.go",
			old:  "return s.cfg.IsFilling != nil &&",
			new:  "return !MUTANT && s.cfg.IsFilling != nil &&",
		}},
		needs: func(p plan) bool { return p.has("lose-database") },
	},
	{
		name: "a query succeeds although its write is a dead letter",
		laws: []law{lawRows},
		edits: []edit{{
			file: "query/internal/service/dead_letters.go",
			old:  "|| len(positions) == 0 {",
			new:  "|| len(positions) == 0 || MUTANT {",
		}},
	},
	{
		name: "a receipt does not wait for a subscriber with personal data",
		laws: []law{lawReceipts},
		edits: []edit{{
			file: "extras/personaldata/pending.go",
			old:  "if slices.ContainsFunc(a.streams, isUnhandled) {",
			new:  "if !MUTANT && slices.ContainsFunc(a.streams, isUnhandled) {",
		}, {
			// While an erased key is retained, the receipt also waits for every subscriber that could need the key.
			file: "extras/personaldata/retained.go",
			old:  "return c.Name == handling.Subscriber }",
			new:  "return c.Name == handling.Subscriber || (MUTANT && c.PassesErasures) }",
		}},
		needs: pausesContacts,
	},
	{
		name: "a restore skips the events that consumers had not handled",
		laws: []law{lawEffects, lawReceipts},
		edits: []edit{{
			file: "consumers/internal/subscribers/resume.go",
			old:  "if status.IsUnread && !status.WasWaiting {",
			new:  "if status.IsUnread && !status.WasWaiting && !MUTANT {",
		}, {
			file: "consumers/internal/subscribers/resume.go",
			old:  "case wasJob:",
			new:  "case wasJob && !(MUTANT && status.WasWaiting):",
		}},
		needs: func(p plan) bool { return p.has("endpoint", "restore") || p.has("pause", "restore") },
	},
	{
		name: "a failing event blocks its key",
		laws: []law{lawStreams},
		edits: []edit{{
			// Dead and dropped jobs have errors, too. If they blocked their keys, a run would end before this law.
			file: "consumers/internal/jobqueue/exchange.go",
			old:  "query := s.queue(statements, selectCalls,",
			new: "if MUTANT { s.queue(statements, `UPDATE {meta}.job_queue SET due_at = now() + interval '5 seconds' " +
				"WHERE shard = $1 AND is_next AND error = '' AND key IN " +
				"(SELECT key FROM {meta}.job_queue WHERE is_next AND error <> '')`, s.name) }; " +
				"query := s.queue(statements, selectCalls,",
		}},
	},
	{
		name: "a drop is lost with its row",
		laws: []law{lawRepairs},
		edits: []edit{{
			file: "consumers/internal/jobqueue/sync.go",
			old:  "s.insert(statements, column(targets,",
			new:  "if MUTANT { targets = nil }; s.insert(statements, column(targets,",
		}},
		needs: losesDispute,
	},
	{
		name: "the loser of a race is told that it has won",
		laws: []law{lawRepairs},
		edits: []edit{{
			file: "consumers/internal/admin/operations.go",
			old:  "winner.ID != recorded.ID {",
			new:  "winner.ID != recorded.ID && !MUTANT {",
		}},
		needs: func(p plan) bool { // The two requests must begin almost together.
			return slices.ContainsFunc(p, func(s step) bool { return s.action == disputes.name && s.choice < 10 })
		},
	},
	{
		name: "an old process requests its retired version again",
		laws: []law{lawDeployments},
		edits: []edit{{
			file: "consumers/internal/rebuild/version.go",
			old:  "return v.SchemaVersion == schemaVersion ||",
			new:  "return (v.SchemaVersion == schemaVersion && (isUpdated || !MUTANT)) ||",
		}},
		needs: rollsBackUndisturbed,
	},
	{
		name: "readers are switched to a version that is behind",
		laws: []law{lawDeployments},
		edits: []edit{{
			file: "consumers/internal/rebuild/driver.go",
			old:  "&& running.isIndexed.Load()",
			new:  "&& (running.isIndexed.Load() || MUTANT)",
		}, {
			file: "consumers/internal/rebuild/progress.go",
			old:  "if reached+maxLag < target {",
			new:  "if reached+maxLag < target && !MUTANT {",
		}},
		needs: rollsBackUndisturbed,
	},
	{
		name: "a projection does not merge its partitions by time",
		laws: []law{lawOrder},
		edits: []edit{{
			file: "consumers/internal/runner/merge.go",
			old:  "return a.at.Compare(b.at)",
			new:  "if MUTANT { return 0 }; return a.at.Compare(b.at)",
		}},
		needs: func(p plan) bool {
			return p.has(keyedAction, "lose-database") && !p.has(tears.name) && !p.has("wrong-clock")
		},
	},
}

// rollsBackUndisturbed selects the plans with a rollback that can work, and without a step that excuses a late switch.
func rollsBackUndisturbed(p plan) bool {
	canWork := func(s step) bool {
		return s.action == rollbacks.name && !needsSecondBuild(s) && !rolloutOf(s).isAbandoned
	}
	isExcuse := func(s step) bool {
		return slices.Contains([]string{"failover", "lose-database", "pause", "rebuild"}, s.action)
	}
	return slices.ContainsFunc(p, canWork) && !slices.ContainsFunc(p, isExcuse)
}

// losesDispute selects the plans whose first outage is a failover to a standby that lacks the whole dispute.
func losesDispute(p plan) bool {
	if !p.has("failover", disputes.name) || p.has("restore") || p.has(tears.name) {
		return false
	}

	dispute := p[slices.IndexFunc(p, func(s step) bool { return s.action == disputes.name })]
	outage := p[slices.IndexFunc(p, func(s step) bool { return slices.Contains(namesOf(interruptions), s.action) })]
	return outage.action == "failover" && outage.at+outage.lasts > dispute.at+6*time.Second
}

// aimsAt selects the plans with a fault at a step of a commit.
func aimsAt(action, moment string) func(plan) bool {
	return func(p plan) bool {
		return slices.ContainsFunc(p, func(s step) bool {
			return s.action == action && aimOf(s, commitPoints).String() == moment
		})
	}
}

// forges selects the plans with a kind of forgery.
func forges(kind forgery) func(plan) bool {
	return func(p plan) bool {
		return slices.ContainsFunc(p, func(s step) bool { return s.action == "forge" && forgeryOf(s) == kind })
	}
}

// pausesContacts selects the plans in which the subscriber with personal data has stored names, and then falls behind.
// No outage may begin before the pause ends, because the request to pause, or the erasures, would then fail.
func pausesContacts(p plan) bool {
	outages := append(namesOf(interruptions), "restore")
	firstOutage := slices.IndexFunc(p, func(s step) bool { return slices.Contains(outages, s.action) })
	return slices.ContainsFunc(p, func(s step) bool {
		isPause := s.action == "pause" && pausedBy(s) == bank.Contacts
		isUndisturbed := firstOutage < 0 || p[firstOutage].at > s.at+s.lasts
		return isPause && isUndisturbed && s.at > 4*time.Second && s.lasts > 5*time.Second
	})
}

// plantMutants adds all mutants to the sources.
func plantMutants(sources overlay) error {
	for _, m := range mutants {
		for _, e := range m.edits {
			e.new = strings.ReplaceAll(e.new, "MUTANT", fmt.Sprintf("(activeMutant == %q)", m.name))
			if err := sources.apply(e); err != nil {
				return fmt.Errorf("the mutant %q: %w", m.name, err)
			}

			// Each of these packages is named after its directory.
			dir := path.Dir(e.file)
			sources[dir+"/mutant.go"] = fmt.Sprintf("package %s; import \"os\"; var activeMutant = os.Getenv(%q)",
				path.Base(dir), mutantEnv)
		}
	}

	return nil
}

// seeds returns the first n seeds whose plans can reveal the mutant.
func (m mutant) seeds(n int) (seeds []int) {
	const lastSeed = 2000
	for seed := 1; len(seeds) < n && seed <= lastSeed; seed++ {
		if m.needs == nil || m.needs(plans(embedded).Example(seed)) {
			seeds = append(seeds, seed)
		}
	}

	return seeds
}

// findViolation returns the first line of an error that names one of the mutant's laws.
func (m mutant) findViolation(err error) (line string, found bool) {
	for line := range strings.Lines(fmt.Sprint(err)) {
		isNamed := func(l law) bool { return strings.Contains(line, fmt.Sprintf("the law %q", l)) }
		if slices.ContainsFunc(m.laws, isNamed) {
			return strings.TrimSpace(line), true
		}
	}

	return "", false
}

// TestMutants reports for each mutant whether one of a few plans finds it.
func TestMutants(t *testing.T) {
	testmode.RequireFull(t)
	for _, m := range mutants {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel()

			const attempts = 5
			seeds := m.seeds(attempts)
			for _, seed := range seeds {
				var violation error
				t.Run(fmt.Sprint(seed), func(t *testing.T) {
					violation = execute(t, embedded, plans(embedded).Example(seed), m.name)
				})
				if line, isFound := m.findViolation(violation); isFound {
					// A law that is only not met in time could also be the result of a slow machine.
					if !errors.Is(violation, errFinal) {
						t.Run("control", func(t *testing.T) { requireLaws(t, embedded, plans(embedded).Example(seed)) })
					}

					t.Logf("RESULT seed %d finds that %s: %s", seed, m.name, line)
					return
				}

				t.Logf("the seed %d has another result: %v", seed, violation)
			}

			t.Errorf("RESULT the seeds %v do not find that %s", seeds, m.name)
		})
	}
}

// A change of the code that a mutant edits fails this test, and not only the slow one.
func TestEachMutantCanBePlanted(t *testing.T) {
	sources := overlay{}
	require.NoError(t, adaptSources(sources))
	require.NoError(t, plantMutants(sources))
}
