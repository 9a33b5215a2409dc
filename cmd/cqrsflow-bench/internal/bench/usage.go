package bench

import (
	"slices"
	"time"

	"github.com/prometheus/procfs"
)

// cpuUsage contains CPU times by the name of a process or a server.
type cpuUsage map[string]time.Duration

// readUsage returns the CPU time of the processes, and of the servers that run on this machine. It is empty on other
// systems than Linux.
func readUsage(processes map[string]*child) cpuUsage {
	const tick = 10 * time.Millisecond // see proc_pid_stat(5)
	names := map[int]string{}
	for name, p := range processes {
		names[p.cmd.Process.Pid] = name
	}

	usage := cpuUsage{}
	all, _ := procfs.AllProcs()
	for _, proc := range all {
		stat, err := proc.Stat()
		if err != nil {
			continue // the process has ended
		}

		name, isOurs := names[proc.PID]
		if !isOurs {
			args, _ := proc.CmdLine()
			name = serverName(stat.Comm, args)
		}
		if name == "" {
			continue
		}

		// The time of a PostgreSQL backend that has ended is added to its parent's time for children.
		usage[name] += time.Duration(stat.UTime+stat.STime) * tick
		usage[name] += time.Duration(stat.CUTime+stat.CSTime) * tick
	}

	return usage
}

// serverName returns the server to which a process belongs, or "".
func serverName(command string, args []string) string {
	switch {
	case command == "postgres":
		return "postgres"
	case slices.Contains(args, "kafka.Kafka"):
		return "kafka"
	default:
		return ""
	}
}

// perCommand returns the CPU time since an earlier reading, in µs for each command.
func (u cpuUsage) perCommand(before cpuUsage, commands int) map[string]float64 {
	micros := map[string]float64{}
	for name, total := range u {
		micros[name] = perRecord(total-before[name], commands)
	}

	return micros
}
