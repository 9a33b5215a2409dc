package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// This file connects backups and restores with the feature that has the users' accounts (program.AccountsBackup).

// accountsSuffix follows the path of a backup's folder in the default path of its accounts file.
const accountsSuffix = ".accounts"

// AccountsOptions configures where the accounts are saved. In a program without accounts, it must be the zero value.
type AccountsOptions struct {
	// File is the path of the accounts file. By default, the file lies beside the backup's folder.
	File string
	// Without leaves the accounts out.
	Without bool
}

// accountsPath returns the path of the accounts file for the backup in dir, or "" if the accounts are left out.
func (s System) accountsPath(dir string) (string, error) {
	switch {
	case s.Program.AccountsBackup() == nil && s.Accounts != AccountsOptions{}:
		return "", fmt.Errorf("%w: this program does not have accounts.Part(): leave out --accounts-file and "+
			"--without-accounts", event.ErrInvalid)
	case s.Accounts.File != "" && s.Accounts.Without:
		return "", fmt.Errorf("%w: give either --accounts-file or --without-accounts", event.ErrInvalid)
	case s.Program.AccountsBackup() == nil || s.Accounts.Without:
		return "", nil
	case s.Accounts.File != "":
		// Use the target of a symbolic link, because erased users would otherwise stay in that target.
		return resolve(s.Accounts.File)
	}

	dir, err := filepath.Abs(dir)
	if err != nil {
		return "", err
	}

	return resolve(dir + accountsSuffix)
}

// checkAccountsPath fails if the accounts file would be a part of the backup in dir.
func (s System) checkAccountsPath(dir string) error {
	path, err := s.accountsPath(dir)
	if path == "" || err != nil {
		return err
	}

	inside, err := isInside(path, dir)
	if inside {
		return fmt.Errorf("%w: the accounts file %s is inside the backup's folder, so copies of that folder would "+
			"keep erased users: choose a path outside %s", event.ErrConfig, path, dir)
	}

	return err
}

// noteAccounts records in the manifest that the accounts are kept elsewhere.
func (t *incrementWriter) noteAccounts() {
	switch {
	case t.Accounts.Without:
		t.noteOmission("the user accounts (--without-accounts)")
	case t.Program.AccountsBackup() != nil:
		t.noteOmission("the accounts file and the keys of the configuration, which are kept separately " +
			"(docs/guides/backup.md#user-accounts)")
	}
}

// SaveAccounts replaces the accounts file of the backup in dir. Call it after [Take], so that the file has all users of
// the events, and so that a failure does not prevent the backup of the events. It returns nil if it has saved nothing.
func SaveAccounts(ctx context.Context, s System, dir string) (*program.AccountsFile, error) {
	path, err := s.accountsPath(dir)
	if path == "" || err != nil {
		return nil, err
	}

	lock, err := safefile.LockDir(dir, lockFile)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", dir, err)
	}
	defer func() { _ = lock.Release() }() // the lock is also released when the process ends

	saved, err := s.Program.AccountsBackup().Save(ctx, s.Settings, path)
	if err != nil {
		return nil, fmt.Errorf("the events are saved, but not the user accounts (--without-accounts leaves them "+
			"out): %w", err)
	}

	return saved, nil
}

// VerifyAccounts checks the accounts file of the backup in dir. It returns nil if the accounts are left out, or if the
// default path has no file, as in the backup of a system without users.
func VerifyAccounts(s System, dir string) (*program.AccountsFile, error) {
	path, err := s.accountsPath(dir)
	if path == "" || err != nil {
		return nil, err
	}

	if _, err := os.Stat(path); errors.Is(err, fs.ErrNotExist) && s.Accounts.File == "" {
		return nil, nil
	}

	verified, err := s.Program.AccountsBackup().Verify(s.Settings, path)
	if err != nil {
		return nil, fmt.Errorf("check the user accounts (--without-accounts leaves them out): %w", err)
	}

	return verified, nil
}

// checkAccounts checks the accounts file before anything is written, and sets r.accounts.
func (r *Restorer) checkAccounts() (err error) {
	// Unless it is given the former system's keys, dev cannot decrypt the file.
	if r.state.Done || (r.Local && r.Accounts.File == "") {
		return nil
	}

	r.accounts, err = VerifyAccounts(r.System, r.Path)
	if r.accounts == nil || r.Local {
		return err
	}

	return r.Settings.RequireKeys("a restore of user accounts", "postgres.url")
}

// restoreAccounts merges the accounts file into PostgreSQL. It must run after the events have been written.
func (r *Restorer) restoreAccounts(ctx context.Context) error {
	accounts := r.Program.AccountsBackup()
	if accounts == nil || r.Accounts.Without {
		return nil
	}

	if r.accounts == nil {
		r.Notes = append(r.Notes, "No accounts file was read. If PostgreSQL lacks the user accounts, restore them "+
			"with `cqrsflow user restore FILE`.")
		return nil
	}

	notes, err := accounts.Restore(ctx, r.forFeatures(), r.accounts.Path)
	if err != nil {
		return fmt.Errorf("restore the user accounts: %w", err)
	}

	r.Notes = append(r.Notes, notes...)
	return nil
}
