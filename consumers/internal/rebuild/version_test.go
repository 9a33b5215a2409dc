//go:build integration || full

package rebuild

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/cqrsflow/cqrsflow/internal/operator"
)

func TestNeedsRequest(t *testing.T) {
	const earlier, own, later = 1, 2, 3
	active := func(schema int) Version { return Version{SchemaVersion: schema, State: operator.VersionActive} }
	building := func(schema int) Version { return Version{SchemaVersion: schema, State: operator.VersionBuilding} }
	retired := func(schema int) Version { return Version{SchemaVersion: schema, State: operator.VersionRetired} }

	for name, c := range map[string]struct {
		versions []Version
		want     bool
	}{
		"an upgrade":                             {[]Version{active(earlier)}, true},
		"an upgrade during a rebuild":            {[]Version{active(earlier), building(earlier)}, true},
		"an upgrade after another was undone":    {[]Version{active(earlier), retired(later)}, true},
		"the version is active":                  {[]Version{active(own)}, false},
		"the version has been requested":         {[]Version{active(earlier), building(own)}, false},
		"a rollback to another release has run":  {[]Version{active(earlier), retired(own)}, false},
		"a rollback to another release is built": {[]Version{active(own), building(earlier)}, false},
		"a later release is active":              {[]Version{active(later)}, false},
		"a later release is being built":         {[]Version{active(earlier), building(later)}, false},
	} {
		assert.Equal(t, c.want, NeedsRequest(c.versions, own), name)
	}
}
