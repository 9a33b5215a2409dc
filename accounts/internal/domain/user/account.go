package user

import (
	"slices"

	"github.com/cqrsflow/cqrsflow/decider"
	userv1 "github.com/cqrsflow/cqrsflow/schemas/cqrsflow/accounts/user/v1"
)

func (d decision) rememberDevice(c *userv1.RememberDevice) (decider.Events, error) {
	if err := d.open(); err != nil {
		return nil, err
	}

	if i := deviceIndex(d.s, c.GetDevice()); i >= 0 && d.s.GetDevices()[i].GetLabel() == c.GetLabel() {
		return nil, nil
	}

	return one(&userv1.DeviceRemembered{Device: c.GetDevice(), Label: c.GetLabel(), RememberedAt: d.at})
}

// setRoles also works on locked users, so that an administrator can take roles away before unlocking somebody.
func (d decision) setRoles(c *userv1.SetRoles) (decider.Events, error) {
	if err := d.exists(); err != nil {
		return nil, err
	}

	roles := sorted(c.GetRoles())
	if slices.Equal(roles, d.s.GetRoles()) {
		return nil, nil
	}

	return one(&userv1.RolesSet{Roles: roles, SetAt: d.at})
}

// lock accepts a user who is already locked, and changes nothing. The commands below treat repeats in the same way.
func (d decision) lock(c *userv1.LockUser) (decider.Events, error) {
	if d.s.GetStatus() == locked {
		return nil, nil
	}

	if err := d.open(); err != nil {
		return nil, err
	}

	return one(&userv1.UserLocked{Reason: c.GetReason(), LockedAt: d.at})
}

// unlock also clears failed attempts, even if the user is not locked.
func (d decision) unlock(*userv1.UnlockUser) (decider.Events, error) {
	if d.s.GetStatus() != locked {
		if err := d.open(); err != nil {
			return nil, err
		}
		if d.s.GetPassword().GetFailures() == 0 && d.s.GetSecondFactor().GetFailures() == 0 {
			return nil, nil
		}
	}

	return one(&userv1.UserUnlocked{UnlockedAt: d.at})
}

// forget serves administrators, and users themselves if they have just logged in.
func (d decision) forget(c *userv1.ForgetUser) (decider.Events, error) {
	if err := d.exists(); err != nil {
		return nil, err
	}

	if own := c.GetAuthentication(); own != nil {
		if err := d.recent(own); err != nil {
			return nil, err
		}
	}

	return one(&userv1.UserErased{ErasedAt: d.at})
}
