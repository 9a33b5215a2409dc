package gateway

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/cqrsflow/cqrsflow/gateway/internal/proxy"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/config"
)

// checkFiles implements program.Feature.CheckFiles. It builds a gateway from the routes file. It assumes that all
// built-in backends and PostgreSQL are available, because their settings may come from elsewhere.
func checkFiles(prog *program.Program, settings *config.Settings) error {
	path := config.Of[Config](settings).Routes
	if path == "" {
		return nil
	}

	custom, err := proxy.ReadTable(path)
	if err != nil {
		return err
	}

	keys, err := settings.Principals.Keyring()
	if err != nil {
		return err
	}

	if err := checkBackendKeys(keys, custom.Backends); err != nil {
		return fmt.Errorf("%s: %w", path, err)
	}

	builtin := routes(prog, settings)
	for _, rt := range builtin.Routes {
		isDefined := slices.ContainsFunc(custom.Backends, func(b proxy.Backend) bool { return b.Name == rt.Backend })
		if rt.Backend != "" && !isDefined {
			custom.Backends = append(custom.Backends, proxy.Backend{Name: rt.Backend, Handler: http.NotFoundHandler()})
		}
	}

	g, err := proxy.New(proxy.Config{Table: custom.Over(builtin), Unguarded: true})
	if err != nil {
		return err
	}

	g.Close()
	return nil
}
