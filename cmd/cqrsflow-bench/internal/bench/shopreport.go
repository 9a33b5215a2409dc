package bench

import (
	"cmp"
	"fmt"
	"io"
	"maps"
	"math"
	"slices"
	"strings"
	"text/tabwriter"
	"time"
)

// noStandbyWarning accompanies all figures of a table of events that has no synchronous standby.
const noStandbyWarning = "NO SYNCHRONOUS STANDBY: the table of events does not wait for a replica, " +
	"so a comparison with replicated topics is not fair"

// ShopReport is the result of the benchmark "shop".
type ShopReport struct {
	Bench      string            `json:"bench"`
	Inputs     ShopInputs        `json:"inputs"`
	Contenders []ContenderReport `json:"contenders"`
}

// ShopInputs are the parameters that were in effect.
type ShopInputs struct {
	Rounds             int     `json:"rounds"`
	Turns              int     `json:"turns"`
	TurnSeconds        float64 `json:"turnSeconds"`
	WarmUpSeconds      float64 `json:"warmUpSeconds"`
	Replication        int16   `json:"replication"`
	Partitions         int     `json:"partitions"`
	Workers            int     `json:"workers"`
	TableConnections   int     `json:"tableConnections"`
	SynchronousStandby bool    `json:"synchronousStandby"`
}

// ContenderReport contains the results of one contender.
type ContenderReport struct {
	Name string `json:"name"`
	// SetupSeconds is the time from creating the database until the first command was done, in the last round.
	SetupSeconds float64 `json:"setupSeconds"`
	// AtStart is read after the warm-up, and AtEnd after the last turn. They differ because idle connections close.
	AtStart Footprint    `json:"atStart"`
	AtEnd   Footprint    `json:"atEnd"`
	Loads   []LoadReport `json:"loads"`
}

// Footprint contains what a contender occupies on the servers. Partitions does not count replicas.
type Footprint struct {
	Partitions          int `json:"partitions"`
	KafkaClients        int `json:"kafkaClients"`
	KafkaConnections    int `json:"kafkaConnections"`
	PostgresConnections int `json:"postgresConnections"`
}

// LoadReport combines all turns of one contender at one load. CPU time, counts and bytes are per command. If no command
// was sent, they are per second.
type LoadReport struct {
	Load     Load `json:"load"`
	Commands int  `json:"commands"`
	Figures
	// MachineCPU is the CPU time of the whole machine in µs, which includes the servers if they run there; 0 if it is
	// not known.
	MachineCPU        float64 `json:"machineCpuUs,omitempty"`
	KafkaRequests     float64 `json:"kafkaRequests"`
	KafkaTransactions float64 `json:"kafkaTransactions"`
	// SQLTransactions counts only the transactions that write.
	SQLTransactions float64 `json:"sqlTransactions"`
	// KafkaBytes is the growth of one replica, by kind of topic.
	KafkaBytes    map[string]float64 `json:"kafkaBytes"`
	PostgresBytes float64            `json:"postgresBytes"`
	// CatchUpMs is the mean time that a turn waited for the backlog. This time lowers the rate.
	CatchUpMs int64 `json:"catchUpMs"`
	// Turns shows how much the turns differ.
	Turns []Figures `json:"turns"`
}

// newLoadReport combines one or more turns.
func newLoadReport(load Load, turns []turn) LoadReport {
	report := LoadReport{Load: load, KafkaBytes: map[string]float64{}}
	var all turn
	all.kafkaBytes = map[string]int64{}
	for _, t := range turns {
		report.Turns = append(report.Turns, t.figures())
		all.add(t)
	}

	report.Commands = len(all.took)
	report.Figures = all.figures()
	report.MachineCPU = all.perCommand(all.machine.Microseconds())
	report.KafkaRequests = all.perCommand(all.kafkaRequests)
	report.KafkaTransactions = all.perCommand(all.kafkaTransactions)
	report.SQLTransactions = all.perCommand(all.sqlTransactions)
	report.PostgresBytes = all.perCommand(all.postgresBytes)
	report.CatchUpMs = (all.catchUp / time.Duration(len(turns))).Milliseconds()
	for kind, size := range all.kafkaBytes {
		report.KafkaBytes[kind] = all.perCommand(size)
	}

	return report
}

func (t *turn) add(other turn) {
	t.cpu += other.cpu
	t.machine += other.machine
	t.kafkaRequests += other.kafkaRequests
	t.kafkaTransactions += other.kafkaTransactions
	t.sqlTransactions += other.sqlTransactions
	t.postgresBytes += other.postgresBytes
	t.length += other.length
	t.catchUp += other.catchUp
	t.took = append(t.took, other.took...)
	for kind, size := range other.kafkaBytes {
		t.kafkaBytes[kind] += size
	}
}

func (t *turn) figures() Figures {
	figures := percentiles(t.took)
	figures.Rate = rate(len(t.took), t.length)
	figures.CPU = t.perCommand(t.cpu.Microseconds())
	return figures
}

// perCommand divides by the number of commands or, if there were none, by the number of seconds.
func (t *turn) perCommand(total int64) float64 {
	units := cmp.Or(float64(len(t.took)), t.length.Seconds())
	return math.Round(1000*float64(total)/units) / 1000
}

// contender returns nil if the contender was not measured.
func (r *ShopReport) contender(name string) *ContenderReport {
	for i := range r.Contenders {
		if r.Contenders[i].Name == name {
			return &r.Contenders[i]
		}
	}

	return nil
}

// Table writes the report as tables.
func (r *ShopReport) Table(w io.Writer) error {
	tw := tabwriter.NewWriter(w, 0, 4, 2, ' ', 0)
	fmt.Fprintln(tw, "contender\tset-up s\tpartitions\tKafka clients\tKafka connections\tPostgreSQL connections")
	for _, c := range r.Contenders {
		fmt.Fprintf(tw, "%s\t%.1f\t%d\t%d\t%d (at first %d)\t%d\n", c.Name, c.SetupSeconds, c.AtEnd.Partitions,
			c.AtEnd.KafkaClients, c.AtEnd.KafkaConnections, c.AtStart.KafkaConnections, c.AtEnd.PostgresConnections)
	}

	r.writeLoads(tw, "rate/s\tp50 ms\tp99 ms\tcatch-up ms\tprocess CPU ms\tmachine CPU ms", speedCells)
	r.writeLoads(tw, "Kafka requests\tKafka transactions\tSQL transactions\tPostgreSQL bytes\tKafka bytes", costCells)
	fmt.Fprintln(tw, "\nCPU time, counts and bytes are per command; when idle, per second.")
	fmt.Fprintf(tw, "Replicas: %d. Default partitions: %d. Workers: %d.\n",
		r.Inputs.Replication, r.Inputs.Partitions, r.Inputs.Workers)
	if r.Inputs.SynchronousStandby {
		fmt.Fprintln(tw, "PostgreSQL has a synchronous standby.")
	} else if r.contender(tableContender) != nil {
		fmt.Fprintln(tw, noStandbyWarning+".")
	}

	return tw.Flush()
}

func (r *ShopReport) writeLoads(w io.Writer, header string, cells func(LoadReport) []string) {
	fmt.Fprintf(w, "\nload\tcontender\t%s\n", header)
	for i := range r.Contenders[0].Loads {
		for _, c := range r.Contenders {
			fmt.Fprintf(w, "%s\t%s\t%s\n", c.Loads[i].Load, c.Name, strings.Join(cells(c.Loads[i]), "\t"))
		}
	}
}

func speedCells(l LoadReport) []string {
	return []string{
		formatCell(l.Rate, 0), formatCell(l.P50Ms, 1), formatCell(l.P99Ms, 1), formatCell(float64(l.CatchUpMs), 0),
		formatCell(l.CPU/1000, 2), formatCell(l.MachineCPU/1000, 2),
	}
}

func costCells(l LoadReport) []string {
	var sizes []string
	for _, kind := range slices.Sorted(maps.Keys(l.KafkaBytes)) {
		sizes = append(sizes, fmt.Sprintf("%s %.0f", kind, l.KafkaBytes[kind]))
	}

	return []string{
		formatCell(l.KafkaRequests, 2), formatCell(l.KafkaTransactions, 3), formatCell(l.SQLTransactions, 2),
		formatCell(l.PostgresBytes, 0), strings.Join(sizes, ", "),
	}
}
