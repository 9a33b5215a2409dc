package report

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

func sample() figures {
	figure := func(part, name, program string, brokers int) results.Figure {
		return results.Figure{Part: part, Case: name, Program: program, Brokers: brokers}
	}
	backlog := figure(results.PartBacklog, results.PromptPayments, results.Cqrsflow, 1)
	latency := figure(results.PartLatency, "1000", results.Cqrsflow, 1)
	slow := figure(results.PartLatency, "1000", results.Watermill, 1)
	return figures{
		{Figure: backlog, Commands: 1_500_000, Rate: 20_010},
		{Figure: backlog, Commands: 1_500_000, Rate: 22_010},
		{Figure: latency, Latencies: []float64{4.5, 40}},
		{Figure: latency, Latencies: []float64{3}, WarmUp: results.WarmUp{Seconds: 60, Compilers: 0.2, HitLimit: true}},
		{Figure: slow, Latencies: []float64{5}},
		{Figure: slow, IsBehind: true},
		{Figure: figure(results.PartLatency, "1000", results.Cqrsflow, 3), Latencies: []float64{99}},
		{
			Figure: figure(results.PartKills, "", results.Sarama, 1),
			Events: results.Events{Expected: 30_000, Repeated: 1200, Wrong: 2},
		},
	}
}

func TestComparisonCombinesTheRounds(t *testing.T) {
	want := "" +
		"| From the topic to the row, on one broker | cqrsflow | Kafka Streams | Watermill | By hand on sarama |\n" +
		"|---|---|---|---|---|\n" +
		"| Commands per second, from a backlog of 1,500,000 | 21,000 | – | – | – |\n" +
		"| Median and p99 at 1,000 per second, ms | 4.5 / 40 | – | cannot keep up | – |\n" +
		"| Repeated and lost events after three `kill -9`, of 30,000 | – | – | – | 1,200 / 0, and 2 wrong |\n"
	assert.Equal(t, want, sample().comparison())
}

func TestHeadlinesOmitLatePaymentsAndLowerRates(t *testing.T) {
	late := results.Figure{Part: results.PartBacklog, Case: results.LatePayments, Program: results.Cqrsflow, Brokers: 1}
	light := results.Figure{Part: results.PartLatency, Case: "10", Program: results.Cqrsflow, Brokers: 1}
	all := append(sample(), figures{{Figure: late, Rate: 12_000}, {Figure: light, Latencies: []float64{2}}}...)

	assert.NotEqual(t, all.comparison(), all.headlines())
	assert.Equal(t, sample().comparison(), all.headlines())
}

func TestAWarmUpThatHitItsLimitIsShown(t *testing.T) {
	assert.Contains(t, sample().latencyRounds(), "60 s, not quiet (20% of a core)")
	assert.Contains(t, sample().environments(), "the warm-up of cqrsflow hit its limit")
}

func TestRunsInTheSameEnvironmentShareARow(t *testing.T) {
	run := func(part, commit string) results.Result {
		return results.Result{Figure: results.Figure{Part: part}, Commit: commit, Environment: "2 cores"}
	}
	table := figures{run(results.PartBacklog, "a"), run(results.PartKills, "b")}.environments()
	assert.Equal(t, "| Parts | Environment |\n|---|---|\n| backlog, kills | 2 cores |\n", table)
}

func TestSnapshotsHaveARatioOfTheirOwn(t *testing.T) {
	round := func(program string, rate, snapshotSeconds float64) results.Result {
		figure := results.Figure{Part: results.PartBacklog, Case: results.LatePayments, Program: program, Brokers: 1}
		return results.Result{Figure: figure, Commands: 1000, Rate: rate, SnapshotSeconds: snapshotSeconds}
	}
	table := figures{round(results.Cqrsflow, 200, 3), round(results.KafkaStreams, 100, 0)}.backlogRounds()
	assert.Contains(t, table, "| **2.00** |  |  |  |  | **1.25** with them |")
}

func TestCPUTimeIsTheMeanOfEachProcess(t *testing.T) {
	round := func(command, project float64) results.Result {
		return results.Result{
			Figure: results.Figure{Part: results.PartLatency, Case: "100", Program: results.Cqrsflow, Brokers: 1},
			CPU:    map[string]float64{"command": command, "project": project, "postgres": 9, "kafka": 9},
		}
	}
	table := figures{round(1000, 400), round(2000, 600)}.everydayCPU()
	assert.Contains(t, table, "| 100 commands per second | 1,500 + 500 | – |")
}

func TestOnlyTheTextBetweenMarkersIsReplaced(t *testing.T) {
	page := func(first, second string) string {
		return "a\n<!-- figures -->\n\n" + first + "\n<!-- /figures -->\nb\n" +
			"<!-- figures: queries -->\n\n" + second + "\n<!-- /figures -->\nc\n"
	}
	filled, err := fillTables(page("old\n", "old\n"), sample())
	require.NoError(t, err)
	assert.Equal(t, page(sample().comparison(), notMeasured), filled)

	_, err = fillTables("<!-- figures: typo -->\n<!-- /figures -->\n", sample())
	assert.ErrorContains(t, err, `no table "typo"`)
}

func TestChartIsXML(t *testing.T) {
	chart := sample().chart()
	require.NoError(t, xml.Unmarshal([]byte(chart), new(struct{})))
	assert.Contains(t, chart, ">21,000<")
	assert.Contains(t, chart, ">cannot keep up<")
}

func TestPagesShowTheResults(t *testing.T) {
	const root = "../../.."
	measured, err := results.Read(filepath.Join(root, ResultsFile))
	require.NoError(t, err)
	if len(measured) == 0 {
		t.Skip(ResultsFile + " has no results yet")
	}

	files, err := render(root, measured)
	require.NoError(t, err)
	for name, want := range files {
		got, err := os.ReadFile(filepath.Join(root, name))
		require.NoError(t, err)
		assert.Equal(t, want, string(got), "%s is stale: run `go run -C benchmarks . -parts report`", name)
	}
}
