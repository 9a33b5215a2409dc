package gateway

import (
	"flag"
	"fmt"
	"net/http"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/cqrsflow/cqrsflow"
	"github.com/cqrsflow/cqrsflow/auth/accounts"
	"github.com/cqrsflow/cqrsflow/examples/shop"
	"github.com/cqrsflow/cqrsflow/examples/shop/sales"
	"github.com/cqrsflow/cqrsflow/extras/console"
	"github.com/cqrsflow/cqrsflow/extras/personaldata"
	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
	"github.com/cqrsflow/cqrsflow/variants/experiments"
)

var update = flag.Bool("update", false, "write testdata/routes.txt")

// Users override routes by method and path, and rely on their limits and authentication. So each change must show.
func TestResolvedRoutes(t *testing.T) {
	publicQuery := sales.ByDay
	publicQuery.Path = "/v1/public-sales"
	publicQuery.Public = true
	respond := func(http.ResponseWriter, *http.Request, *cqrsflow.App) error { return nil }
	prog, err := program.New(append(shop.Parts(),
		accounts.Part(), console.Part(), personaldata.Part(), experiments.Part(), cqrsflow.Query(publicQuery),
		cqrsflow.Route("PUT /files/{name}", respond, cqrsflow.RouteMaxBody(5<<20)),
		cqrsflow.Route("POST /hook", respond, cqrsflow.Public(), cqrsflow.RouteTimeout(3*time.Second)),
		Part())...)
	require.NoError(t, err)
	settings, err := config.Load(config.Input{Schema: prog.Schema})
	require.NoError(t, err)
	table, err := readRoutes(prog, settings)
	require.NoError(t, err)

	var lines []string
	for _, route := range table.Routes {
		lines = append(lines, describeRoute(route))
	}

	slices.Sort(lines)
	got := strings.Join(lines, "")
	if *update {
		require.NoError(t, os.WriteFile("testdata/routes.txt", []byte(got), 0o644))
	}

	want, err := os.ReadFile("testdata/routes.txt")
	require.NoError(t, err)
	assert.Equal(t, string(want), got, "if the change is intended, run this test with -update")
}

// describeRoute returns a line with the path, and with the other public fields that are set.
func describeRoute(route proxy.Route) string {
	line := route.Path
	for field, value := range reflect.ValueOf(route).Fields() {
		if field.IsExported() && field.Name != "Path" && !value.IsZero() {
			line += fmt.Sprintf(" %s=%v", field.Name, value)
		}
	}

	return line + "\n"
}
