package measure

import (
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// clockTick is the unit of CPU times in /proc. See proc_pid_stat(5).
const clockTick = 10 * time.Millisecond

// The keys of the servers in a map of CPU times.
const (
	kafkaServer    = "kafka"
	postgresServer = "postgres"
)

// visitProcesses calls visit for the processes of the program, and for all brokers and processes of PostgreSQL on this
// machine, including those in containers.
func (p *pipeline) visitProcesses(visit func(name string, stat procfs.ProcStat)) {
	names := map[int]string{}
	for name, running := range p.processes {
		names[running.Pid] = name
	}

	all, _ := procfs.AllProcs()
	for _, proc := range all {
		stat, err := proc.Stat()
		if err != nil {
			continue // the process has ended
		}

		args, _ := proc.CmdLine()
		switch {
		case names[proc.PID] != "":
			visit(names[proc.PID], stat)
		case stat.Comm == "postgres":
			visit(postgresServer, stat)
		case stat.Comm == "java" && slices.Contains(args, "kafka.Kafka"):
			visit(kafkaServer, stat)
		}
	}
}

// cpuTimes returns the CPU time that each process of the program and each server has used.
func (p *pipeline) cpuTimes() map[string]time.Duration {
	times := map[string]time.Duration{}
	p.visitProcesses(func(name string, stat procfs.ProcStat) {
		// The time of a PostgreSQL backend that has ended is added to its parent's time for children.
		times[name] += time.Duration(stat.UTime+stat.STime) * clockTick
		times[name] += time.Duration(stat.CUTime+stat.CSTime) * clockTick
	})

	return times
}

// cpuPerCommand returns the CPU times since an earlier reading, in µs for each command.
func (p *pipeline) cpuPerCommand(before map[string]time.Duration, commands int) map[string]float64 {
	micros := map[string]float64{}
	for name, total := range p.cpuTimes() {
		micros[name] = results.Round(float64((total-before[name]).Microseconds())/float64(commands), 1)
	}

	return micros
}

// compilerThread identifies a thread of a JVM's just-in-time compilers.
type compilerThread struct{ process, thread int }

// compilerTimes are CPU times by thread, because a JVM starts and ends these threads as needed.
type compilerTimes map[compilerThread]time.Duration

// compilerTimes reads the compiler threads of the program, and those of the brokers if withBrokers is true.
func (p *pipeline) compilerTimes(withBrokers bool) compilerTimes {
	times := compilerTimes{}
	p.visitProcesses(func(name string, process procfs.ProcStat) {
		if process.Comm != "java" || name == kafkaServer && !withBrokers {
			return
		}

		threads, _ := procfs.AllThreads(process.PID)
		for _, thread := range threads {
			// Linux shortens the names "C1 CompilerThread0" and "C2 CompilerThread0".
			if stat, err := thread.Stat(); err == nil && strings.Contains(stat.Comm, " Compiler") {
				times[compilerThread{process.PID, thread.PID}] = time.Duration(stat.UTime+stat.STime) * clockTick
			}
		}
	})

	return times
}

// busiestSince returns the CPU time that the compilers of the busiest JVM have used since an earlier reading.
func (t compilerTimes) busiestSince(earlier compilerTimes) time.Duration {
	var busiest time.Duration
	byProcess := map[int]time.Duration{}
	for thread, used := range t {
		byProcess[thread.process] += used - earlier[thread]
		busiest = max(busiest, byProcess[thread.process])
	}

	return busiest
}
