package user

import (
	"slices"

	userv1 "github.com/cqrsflow/cqrsflow/auth/accounts/internal/schemas/cqrsflow/accounts/user/v1"
	"github.com/cqrsflow/cqrsflow/decider"
)

// rememberDevice records a device that the user has logged in from. Nothing changes if the device is already known
// under the same label.
func (d decision) rememberDevice(c *userv1.RememberDevice) (decider.Events, error) {
	if err := d.checkActive(); err != nil {
		return nil, err
	}

	if i := deviceIndex(d.state, c.GetDevice()); i >= 0 && d.state.GetDevices()[i].GetLabel() == c.GetLabel() {
		return nil, nil
	}

	return emit(&userv1.DeviceRemembered{Device: c.GetDevice(), Label: c.GetLabel(), RememberedAt: d.timestamp})
}

// setRoles replaces the user's roles. It also accepts a locked user, so that an administrator can remove roles before
// unlocking the user.
func (d decision) setRoles(c *userv1.SetRoles) (decider.Events, error) {
	if err := d.checkExists(); err != nil {
		return nil, err
	}

	roles := sortedRoles(c.GetRoles())
	if slices.Equal(roles, d.state.GetRoles()) {
		return nil, nil
	}

	return emit(&userv1.RolesSet{Roles: roles, SetAt: d.timestamp})
}

// lock locks the user. If the user is already locked, the command is accepted and changes nothing.
func (d decision) lock(c *userv1.LockUser) (decider.Events, error) {
	if d.state.GetStatus() == locked {
		return nil, nil
	}

	if err := d.checkActive(); err != nil {
		return nil, err
	}

	return emit(&userv1.UserLocked{Reason: c.GetReason(), LockedAt: d.timestamp})
}

// unlock unlocks the user and clears the failed attempts. It clears them even if the user is not locked.
func (d decision) unlock(*userv1.UnlockUser) (decider.Events, error) {
	if d.state.GetStatus() != locked {
		if err := d.checkActive(); err != nil {
			return nil, err
		}
		if d.state.GetPassword().GetFailures() == 0 && d.state.GetSecondFactor().GetFailures() == 0 {
			return nil, nil
		}
	}

	return emit(&userv1.UserUnlocked{UnlockedAt: d.timestamp})
}

// forget erases a user. An administrator can request this, and so can the user after a recent login.
func (d decision) forget(c *userv1.ForgetUser) (decider.Events, error) {
	if err := d.checkExists(); err != nil {
		return nil, err
	}

	if authentication := c.GetAuthentication(); authentication != nil {
		if err := d.checkRecentAuthentication(authentication); err != nil {
			return nil, err
		}
	}

	return emit(&userv1.UserErased{ErasedAt: d.timestamp})
}
