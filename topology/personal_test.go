package topology

import (
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kerr"
)

func TestMarkingAFieldShortensTheLifetimes(t *testing.T) {
	topics := TopicsOf("", "order")
	seen := healthyCluster(Config{}, "order")
	for _, name := range topics.All() {
		seen.change(name, func(topic *observedTopic) { // Kafka's defaults
			topic.settings[segmentMS] = "604800000"
			topic.settings[compactionLagMS] = "9223372036854775807"
		})
	}

	seen.change(topics.Outcomes, func(topic *observedTopic) { topic.settings[segmentMS] = "3600000" })
	cfg := Config{Personal: []string{"order"}}.withDefaults()
	const wantFindings = 4

	t.Run("plan", func(t *testing.T) {
		got := map[string]map[string]string{}
		for _, change := range cfg.plan(seen, []string{"order"}).Changes {
			got[change.Topic] = change.Settings
		}

		want := map[string]map[string]string{
			topics.Commands:  {retentionMS: "604800000", segmentMS: "86400000"},
			topics.Outcomes:  {retentionMS: "604800000"},
			topics.Snapshots: {compactionLagMS: "86400000"},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("changes (-want +got): %s", diff)
		}
	})
	t.Run("verify", func(t *testing.T) {
		findings := cfg.verify(seen, []string{"order"})
		if len(findings) != wantFindings {
			t.Errorf("got %v, want %d findings", findings, wantFindings)
		}

		for _, finding := range findings {
			if finding.Level != Note || !strings.Contains(finding.Message, "personal data") {
				t.Errorf("got %v, want a note about personal data", finding)
			}
		}
	})
	t.Run("start", func(t *testing.T) {
		if got := cfg.findKeeping(seen, "order"); len(got) != wantFindings {
			t.Errorf("got %v, want %d warnings", got, wantFindings)
		}
	})
	t.Run("rejected change", func(t *testing.T) {
		change := cfg.plan(seen, []string{"order"}).Changes[0]
		got := (&Topology{cfg: cfg}).rejectedSettingFinding(change, segmentMS, kerr.PolicyViolation)
		if got.Level != Note || !strings.Contains(got.Message, "personal data") {
			t.Errorf("got %v, want a note about personal data", got)
		}
	})
	t.Run("other logs", func(t *testing.T) {
		other := Config{Personal: []string{"customer"}}.withDefaults()
		if got := other.plan(seen, []string{"order"}).Changes; len(got) > 0 {
			t.Errorf("got %v, want no changes", got)
		}
	})
}

func TestLifetime(t *testing.T) {
	deleting := map[string]string{cleanupPolicy: "delete", retentionMS: "7200000", segmentMS: "3600000"}
	compacting := map[string]string{cleanupPolicy: "compact", compactionLagMS: "3600000"}
	with := func(settings map[string]string, name, value string) map[string]string {
		changed := maps.Clone(settings)
		changed[name] = value
		return changed
	}
	cases := map[string]struct {
		kind        topicKind
		settings    map[string]string
		want        time.Duration
		wantProblem string
	}{
		"commands":      {commandsKind, deleting, 3 * time.Hour, ""},
		"snapshots":     {snapshotsKind, compacting, time.Hour, ""},
		"forever":       {outcomesKind, with(deleting, retentionMS, "-1"), 0, "retention.ms of topic t is -1"},
		"compacted":     {outcomesKind, with(deleting, cleanupPolicy, "compact"), 0, "cleanup.policy"},
		"default lag":   {snapshotsKind, with(compacting, compactionLagMS, "9223372036854775807"), 0, compactionLagMS},
		"not reported":  {snapshotsKind, map[string]string{cleanupPolicy: "compact"}, 0, "do not report"},
		"not permitted": {commandsKind, nil, 0, "may not see"},
	}
	for name, c := range cases {
		t.Run(name, func(t *testing.T) {
			got := lifetimeOf("t", c.kind, c.settings)
			isUnexpected := c.wantProblem == "" && got.Problem != ""
			if got.Max != c.want || isUnexpected || !strings.Contains(got.Problem, c.wantProblem) {
				t.Errorf("got %+v, want %v and the problem %q", got, c.want, c.wantProblem)
			}
		})
	}
}
