package measure

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/benchmarks/internal/results"
)

// build builds the programs into dist/benchmarks.
func build(ctx context.Context, cfg Config) error {
	log.Print("building the programs")
	out := cfg.built("") + "/"
	module := filepath.Join(cfg.Root, "benchmarks")
	steps := [][]string{
		{"go", "build", "-C", cfg.Root, "-o", out, "./internal/testkit/benchorders", "./internal/testkit/benchcards"},
		{"go", "build", "-C", module, "-o", out, "./peers/..."},
	}
	if slices.Contains(cfg.Programs, results.KafkaStreams) {
		// Otherwise, the libraries of an earlier version would stay on the class path.
		if err := os.RemoveAll(cfg.built("java")); err != nil {
			return err
		}

		dir := filepath.Join(module, "peers", "kafkastreams")
		steps = append(steps,
			[]string{
				"mvn", "-q", "-B", "-f", dir,
				"org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies",
				"-DoutputDirectory=" + cfg.built("java/libs"),
			},
			[]string{
				"javac", "-cp", cfg.built("java/libs/*"), "-sourcepath", dir, "-d", cfg.built("java/classes"),
				filepath.Join(dir, "Pipeline.java"), filepath.Join(dir, "Sums.java"),
			})
	}

	for _, step := range steps {
		if _, err := output(ctx, step...); err != nil {
			return err
		}
	}

	return nil
}

// output runs a tool, and returns its standard output without surrounding space.
func output(ctx context.Context, args ...string) (string, error) {
	var stderr bytes.Buffer
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Stderr = &stderr
	stdout, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("%s %s: %w\n%s%s", args[0], args[1], err, stdout, &stderr)
	}

	return strings.TrimSpace(string(stdout)), nil
}
