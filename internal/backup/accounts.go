package backup

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/app/program"
	"github.com/cqrsflow/cqrsflow/internal/base/safefile"
)

// This file connects backups and restores with the feature that has the users' accounts (program.AccountsBackup).

// accountsSuffix follows the path of a backup's folder in the default path of its accounts file.
const accountsSuffix = ".accounts"

// accountsOmission is the entry of manifest.Omissions for the accounts file. It must not change, because it is the only
// sign that the release 0.2.0 has saved the accounts with an increment.
const accountsOmission = "the accounts file and the keys of the configuration, which are kept separately " +
	"(docs/guides/backup.md#user-accounts)"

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

// noteAccounts records in the manifest that the accounts are kept elsewhere, and whether there are any.
func (t *incrementWriter) noteAccounts(ctx context.Context) error {
	switch accounts := t.Program.AccountsBackup(); {
	case t.Accounts.Without:
		t.noteOmission("the user accounts (--without-accounts)")
	case accounts != nil:
		t.noteOmission(accountsOmission)
		// An error must not prevent the backup of the events. SaveAccounts reports it, and the file is then missed.
		isEmpty, err := accounts.IsEmpty(ctx, t.Settings)
		t.HasAccountsFile = new(err != nil || !isEmpty)
	}

	return ctx.Err()
}

// accountsOrigin returns the origin of the accounts file that follows the increment. log is AccountsBackup.Log.
func (m *manifest) accountsOrigin(log string) program.AccountsOrigin {
	origin := program.AccountsOrigin{Taken: m.Taken}
	for _, partition := range m.Partitions {
		if partition.Log == log {
			origin.TopicID = partition.TopicID
		}
	}

	return origin
}

// lastWithAccounts returns the increment whose accounts file belongs to a backup, or nil if the backup has no such
// file. The last increment that does not leave the accounts out decides. log is AccountsBackup.Log.
func lastWithAccounts(manifests []*manifest, log string) *manifest {
	hasUsers := func(p *partitionState) bool { return p.Log == log && p.NextEvent > 0 }
	for _, m := range slices.Backward(manifests) {
		if !slices.Contains(m.Omissions, accountsOmission) {
			continue
		}

		// The release 0.2.0 has not recorded whether there were accounts, but each user has an event.
		hasFile := slices.ContainsFunc(m.Partitions, hasUsers)
		if m.HasAccountsFile != nil {
			hasFile = *m.HasAccountsFile
		}
		if !hasFile {
			return nil
		}

		return m
	}

	return nil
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

	manifests, err := readCompleteManifests(dir)
	if err != nil {
		return nil, err
	}

	accounts := s.Program.AccountsBackup()
	origin := manifests[len(manifests)-1].accountsOrigin(accounts.Log)
	saved, err := accounts.Save(ctx, s.Settings, path, origin)
	if err != nil {
		return nil, fmt.Errorf("the events are saved, but not the user accounts (--without-accounts leaves them "+
			"out): %w", err)
	}

	return saved, nil
}

// VerifyAccounts checks that the backup in dir has its accounts file. With hasKeys, it also decrypts the file, and
// describes it. Otherwise, and if the backup needs no such file and has none, it returns nil.
func VerifyAccounts(s System, dir string, hasKeys bool) (*program.AccountsFile, error) {
	manifests, err := readCompleteManifests(dir)
	if err != nil {
		return nil, err
	}

	return s.verifyAccounts(dir, manifests, hasKeys)
}

// verifyAccounts implements VerifyAccounts. For another store's events, there are no manifests.
func (s System) verifyAccounts(dir string, manifests []*manifest, hasKeys bool) (*program.AccountsFile, error) {
	path, err := s.accountsPath(dir)
	if path == "" || err != nil {
		return nil, err
	}

	accounts := s.Program.AccountsBackup()
	increment := lastWithAccounts(manifests, accounts.Log)
	isNamed := s.Accounts.File != ""
	info, err := os.Stat(path)
	isMissing := errors.Is(err, fs.ErrNotExist)
	switch {
	case isMissing && increment == nil && !isNamed:
		return nil, nil
	case isMissing:
		return nil, fmt.Errorf("%w: the accounts file %s is missing, so nobody could log in after a restore: copy it "+
			"there, or name it with --accounts-file; to do without the user accounts, add --without-accounts",
			event.ErrCorrupt, path)
	case err != nil:
		return nil, err
	case !info.Mode().IsRegular() || info.Size() == 0:
		return nil, fmt.Errorf("%w: the accounts file %s is empty, or not a regular file: copy it again; to do "+
			"without the user accounts, add --without-accounts", event.ErrCorrupt, path)
	case !hasKeys:
		return nil, nil
	}

	verified, err := accounts.Verify(s.Settings, path)
	if err != nil {
		return nil, fmt.Errorf("check the user accounts (--without-accounts leaves them out): %w", err)
	}

	if increment == nil {
		return verified, nil
	}

	return verified, increment.checkAccountsOrigin(verified, accounts.Log)
}

// checkAccountsOrigin fails unless the increment's system has written a file after that increment, or after a later
// one. An older file lacks users and passwords, and brings erased users back.
func (m *manifest) checkAccountsOrigin(file *program.AccountsFile, log string) error {
	want := m.accountsOrigin(log)
	hasOrigin := !file.Origin.Taken.IsZero()
	var problem string
	switch {
	case !hasOrigin && m.HasAccountsFile == nil: // The release 0.2.0 has written both.
		return nil
	case hasOrigin && file.Origin.TopicID != want.TopicID:
		problem = "belongs to another system than the backup"
	case file.Origin.Taken.Before(want.Taken):
		problem = "is older than the increment of " + want.Taken.Format(time.RFC3339)
	default:
		return nil
	}

	return fmt.Errorf("%w: the accounts file %s %s: use the file that the latest backup has written; if you have no "+
		"other, restore with --without-accounts, and then run `cqrsflow user restore %[2]s`",
		event.ErrCorrupt, file.Path, problem)
}

// checkAccounts checks the accounts file before anything is written, and sets r.accounts.
func (r *Restorer) checkAccounts() (err error) {
	// Unless it is given the former system's keys, dev cannot decrypt the file.
	if r.state.Done || (r.Local && r.Accounts.File == "") {
		return nil
	}

	// The file belongs to the latest increment, even if an earlier one is restored. But the reason for that may be that
	// the later ones are damaged.
	manifests, err := readManifests(r.Path, 0)
	if err != nil {
		manifests, _ = readManifests(r.Path, r.Options.Increment) // openSource reports what is wrong with the source
	}

	r.accounts, err = r.verifyAccounts(r.Path, manifests, true /* hasKeys */)
	if err != nil || r.accounts == nil || r.Local {
		return err
	}

	return r.Settings.RequireKeys("a restore of user accounts", "postgres.url")
}

// restoreAccounts merges the accounts file into PostgreSQL. It must run after the events have been written.
func (r *Restorer) restoreAccounts(ctx context.Context) error {
	accounts := r.Program.AccountsBackup()
	if accounts == nil {
		return nil
	}

	if r.accounts == nil {
		r.Notes = append(r.Notes, "No accounts file was read. If PostgreSQL lacks the user accounts, nobody can "+
			"log in until you restore them with `cqrsflow user restore FILE`.")
		return nil
	}

	notes, err := accounts.Restore(ctx, r.forFeatures(), r.accounts.Path)
	if err != nil {
		return fmt.Errorf("restore the user accounts: %w", err)
	}

	r.Notes = append(r.Notes, notes...)
	return nil
}
