package admin

import "testing"

func TestListVersionsWithoutServers(t *testing.T) {
	versions, err := new(Admin).ListVersions(t.Context())
	if err != nil || len(versions.Items) != 0 {
		t.Errorf("got %v and the error %v, want an empty list", versions, err)
	}
}
