//go:build unix

package pgserver

import (
	"errors"
	"fmt"
	"os"
	"os/user"
	"strconv"
	"syscall"
)

// account is the unprivileged user that the server runs as if this process is root, because PostgreSQL does not run as
// root. A nil account means that the server runs as the user of this process.
type account struct {
	name     string
	uid, gid uint32
}

// chooseAccount returns nil unless this process is root. For root, it returns the owner of the data directory (pgdata)
// if that directory exists, or else the user "postgres" or "nobody".
func chooseAccount(pgdata string) (*account, error) {
	info, err := os.Stat(pgdata)
	exists := err == nil
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return nil, err
	}

	var stat *syscall.Stat_t
	if exists {
		stat = info.Sys().(*syscall.Stat_t)
	}

	if os.Geteuid() != 0 {
		if exists && stat.Uid != uint32(os.Geteuid()) {
			return nil, fmt.Errorf("%s belongs to user %d: run as that user, or "+removalHint, pgdata, stat.Uid)
		}

		return nil, nil
	}

	if exists {
		if stat.Uid == 0 {
			return nil, fmt.Errorf("%s belongs to root, but PostgreSQL cannot run as root: "+removalHint, pgdata)
		}

		return &account{name: strconv.Itoa(int(stat.Uid)), uid: stat.Uid, gid: stat.Gid}, nil
	}

	for _, name := range []string{"postgres", "nobody"} {
		u, err := user.Lookup(name)
		if err != nil {
			continue
		}

		uid, uidErr := strconv.ParseUint(u.Uid, 10, 32)
		gid, gidErr := strconv.ParseUint(u.Gid, 10, 32)
		if err := errors.Join(uidErr, gidErr); err != nil {
			return nil, fmt.Errorf("user %s: %w", name, err)
		}

		return &account{name: name, uid: uint32(uid), gid: uint32(gid)}, nil
	}

	return nil, errors.New("PostgreSQL does not run as root, and there is no user postgres or nobody to run it as: " +
		"create one, or start as another user")
}

// credential returns the IDs with which a child process runs as the account. It returns nil for a nil account.
func (a *account) credential() *syscall.Credential {
	if a == nil {
		return nil
	}

	return &syscall.Credential{Uid: a.uid, Gid: a.gid}
}

// chown makes the account the owner of path.
func (a *account) chown(path string) error {
	if a == nil {
		return nil
	}

	return os.Chown(path, int(a.uid), int(a.gid))
}

// String returns the account's name for messages.
func (a *account) String() string {
	if a == nil {
		return "this user"
	}

	return "user " + a.name
}
