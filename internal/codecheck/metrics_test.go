package codecheck

import (
	"fmt"
	"go/ast"
	"go/token"
	"go/types"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// metric is the definition of a Prometheus metric. Definitions are read from the source, because a running process has
// only the metrics of its roles and features, and shows most of them only after their first sample.
type metric struct {
	name, kind, help string
	labels           []string
}

const metricPrefix = "cqrsflow_"

// helpersFile defines the metricHelpers.
const helpersFile = "internal/base/metrics/metrics.go"

// metricHelpers contains the kind of metric that each function with the parameters (name, help, …, labels...) creates.
var metricHelpers = map[string]string{"metrics.NewCounter": "counter", "metrics.NewHistogram": "histogram"}

// metricsOf returns the metrics that a file defines. It returns a problem for each definition that it cannot read, so
// that no metric is left out silently.
func metricsOf(f file) (metrics []metric, problems []string) {
	reader := metricReader{file: f, labelsOf: map[ast.Expr][]string{}}
	ast.Inspect(f.syntax, func(node ast.Node) bool {
		switch node := node.(type) {
		case *ast.CallExpr:
			reader.readCall(node)
		case *ast.CompositeLit:
			reader.readOptions(node)
		}

		return true
	})

	return reader.metrics, reader.problems
}

type metricReader struct {
	file     file
	labelsOf map[ast.Expr][]string // the labels that were passed to a constructor, by the options beside them
	metrics  []metric
	problems []string
}

func (r *metricReader) readCall(call *ast.CallExpr) {
	function := types.ExprString(call.Fun)
	helperKind, isHelper := metricHelpers[function]
	switch {
	case isHelper:
		r.add(call, metric{
			name: constantText(call.Args[0]), kind: helperKind, help: constantText(call.Args[1]),
			labels: constantTexts(call.Args[2:]),
		})
	case function == "prometheus.NewDesc":
		// A description has no kind. By the convention of Prometheus, only the names of counters end in _total.
		m := metric{name: constantText(call.Args[0]), kind: "gauge", help: constantText(call.Args[1])}
		if strings.HasSuffix(m.name, "_total") {
			m.kind = "counter"
		}

		m.labels = r.labels(call.Args[2])
		r.add(call, m)
	case strings.HasPrefix(function, "prometheus.New") && strings.HasSuffix(function, "Vec"):
		if _, isLiteral := call.Args[0].(*ast.CompositeLit); !isLiteral {
			r.report(call, "write the options inside this call")
		}

		r.labelsOf[call.Args[0]] = r.labels(call.Args[1])
	}
}

// readOptions reads a literal such as prometheus.CounterOpts{…}.
func (r *metricReader) readOptions(literal *ast.CompositeLit) {
	if literal.Type == nil {
		return
	}

	typeName, isPrometheus := strings.CutPrefix(types.ExprString(literal.Type), "prometheus.")
	kind, isOptions := strings.CutSuffix(typeName, "Opts")
	if !isPrometheus || !isOptions {
		return
	}

	fields := map[string]ast.Expr{}
	for _, element := range literal.Elts {
		if pair, ok := element.(*ast.KeyValueExpr); ok {
			fields[types.ExprString(pair.Key)] = pair.Value
		}
	}

	if name, ok := fields["Name"].(*ast.Ident); ok && name.Name == "name" && r.file.path == helpersFile {
		return // This is the body of a helper, whose calls are read instead.
	}

	r.add(literal, metric{
		name: constantText(fields["Name"]), kind: strings.ToLower(kind), help: constantText(fields["Help"]),
		labels: r.labelsOf[literal],
	})
}

// labels returns the names in a list of labels, which is a literal or a variable of the file.
func (r *metricReader) labels(list ast.Expr) []string {
	if literal, ok := list.(*ast.CompositeLit); ok {
		return constantTexts(literal.Elts)
	}

	name := types.ExprString(list)
	for node := range ast.Preorder(r.file.syntax) {
		if spec, ok := node.(*ast.ValueSpec); ok && len(spec.Values) == 1 && spec.Names[0].Name == name {
			return r.labels(spec.Values[0])
		}
	}

	if name != "nil" && r.file.path != helpersFile {
		r.report(list, "write the labels as a literal")
	}

	return nil
}

func (r *metricReader) add(node ast.Node, m metric) {
	if !strings.HasPrefix(m.name, metricPrefix) || m.help == "" {
		r.report(node, "a metric needs a literal help, and a literal name that begins with "+metricPrefix)
		return
	}

	r.metrics = append(r.metrics, m)
}

func (r *metricReader) report(node ast.Node, problem string) {
	r.problems = append(r.problems, fmt.Sprintf("%s: %s", positions.Position(node.Pos()), problem))
}

// constantText returns the value of a string literal, or of a sum of such literals. Otherwise it returns "".
func constantText(expression ast.Expr) string {
	switch e := expression.(type) {
	case *ast.BinaryExpr:
		left, right := constantText(e.X), constantText(e.Y)
		if left != "" && right != "" {
			return left + right
		}
	case *ast.BasicLit:
		if text, err := strconv.Unquote(e.Value); err == nil && e.Kind == token.STRING {
			return text
		}
	}

	return ""
}

// constantTexts returns the values of the expressions that are string literals.
func constantTexts(expressions []ast.Expr) []string {
	var texts []string
	for _, expression := range expressions {
		if text := constantText(expression); text != "" {
			texts = append(texts, text)
		}
	}

	return texts
}

func TestMetricsAreReadOrReported(t *testing.T) {
	for name, c := range map[string]struct {
		expression string
		want       string // empty if a problem must be reported
	}{
		"a vector": {
			`prometheus.NewGaugeVec(prometheus.GaugeOpts{Name: "cqrsflow_a", Help: "A" + "."}, []string{"b"})`,
			"{cqrsflow_a gauge A. [b]}",
		},
		"a description": {
			`prometheus.NewDesc("cqrsflow_a_total", "A.", []string{"b"}, nil)`,
			"{cqrsflow_a_total counter A. [b]}",
		},
		"a computed name":  {`prometheus.NewGauge(prometheus.GaugeOpts{Name: "cqrsflow_" + a, Help: "A."})`, ""},
		"a new helper":     {`prometheus.NewGauge(prometheus.GaugeOpts{Name: name, Help: help})`, ""},
		"a namespace":      {`prometheus.GaugeOpts{Namespace: "cqrsflow", Name: "a", Help: "A."}`, ""},
		"computed labels":  {`prometheus.NewDesc("cqrsflow_a", "A.", labels(), nil)`, ""},
		"separate options": {`prometheus.NewGaugeVec(options, []string{"b"})`, ""},
	} {
		t.Run(name, func(t *testing.T) {
			metrics, problems := metricsOf(mustParse(t, "a.go", "package a\nvar _ = "+c.expression))
			if c.want == "" {
				if len(problems) == 0 {
					t.Errorf("got %v and no problem, want a problem", metrics)
				}

				return
			}

			if got := fmt.Sprint(metrics); got != "["+c.want+"]" || len(problems) > 0 {
				t.Errorf("got %s and the problems %q, want %s", got, problems, c.want)
			}
		})
	}
}

// allMetrics returns the metrics that the repository defines outside its tests, sorted by name.
func allMetrics(t *testing.T) []metric {
	t.Helper()
	var all []metric
	for _, f := range repository(t) {
		if !f.handwrittenGo() || strings.HasSuffix(f.path, "_test.go") {
			continue
		}

		if strings.Contains(f.text, `"go.opentelemetry.io/otel/metric"`) {
			t.Errorf("%s: define metrics with the Prometheus client; package otlp exports them, too", f.path)
		}

		metrics, problems := metricsOf(f)
		for _, problem := range problems {
			t.Error(problem)
		}

		all = append(all, metrics...)
	}

	slices.SortFunc(all, func(a, b metric) int { return strings.Compare(a.name, b.name) })
	return all
}
