package api

// Permission says who may call an endpoint. The zero value is invalid, so that no endpoint is open by mistake.
type Permission struct {
	rule rule
	// action and role are the arguments of the rules that have one.
	action, role string
}

type rule int

const (
	public rule = iota + 1
	loggedIn
	byHandler
	optionalLogin
	allRows
	operatorOnly
	withRole
)

var (
	// Public endpoints do not authenticate their callers.
	Public = Permission{rule: public}
	// LoggedIn permits all authenticated callers, and no anonymous ones.
	LoggedIn = Permission{rule: loggedIn}
	// ByHandler means that the permission depends on the request, such as its aggregate type or its stream, so the
	// handler must ask the access.Guard. Anonymous callers reach the handler if a policy permits them anything.
	ByHandler = Permission{rule: byHandler}
	// OptionalLogin is like ByHandler, for a public query. Anonymous callers reach the handler unless policies are off.
	OptionalLogin = Permission{rule: optionalLogin}
)

// AllRows permits the callers to whom a policy grants an action on all rows. They may belong to a tenant, so the
// handler must limit the request to the caller's tenant.
func AllRows(action string) Permission { return Permission{rule: allRows, action: action} }

// Operator is like AllRows, but denies the callers who belong to a tenant.
func Operator(action string) Permission { return Permission{rule: operatorOnly, action: action} }

// WithRole permits the callers with a role. It is only for accounts, which know the current roles of a user.
func WithRole(role string) Permission { return Permission{rule: withRole, role: role} }

// Role returns the argument of WithRole, or "".
func (p Permission) Role() string { return p.role }

func (p Permission) isValid() bool {
	switch p.rule {
	case allRows, operatorOnly:
		return p.action != ""
	case withRole:
		return p.role != ""
	default:
		return p.rule != 0
	}
}

// admitsAnonymous reports whether a request without credentials continues as the anonymous principal, to whom the
// policies then apply. Without policies, anonymous requests are not admitted, because nothing would restrict them.
func (s *Server) admitsAnonymous(e *Endpoint) bool {
	switch {
	case e.Permission == OptionalLogin:
		return s.guard.HasPolicies()
	case e.Permission == LoggedIn || !s.guard.PermitsAnonymous():
		return false
	default: // A batch is large, so it is refused before it is read.
		return e.Kind != Batch || s.guard.AnonymousMaySend()
	}
}

// guarded returns the handler of a route, preceded by the check of the route's action if it has one.
func (s *Server) guarded(route Route) func(*Call) error {
	permission := route.Permission
	if permission.action == "" {
		return route.Handle
	}

	check := s.guard.CheckAllRows
	if permission.rule == operatorOnly {
		check = s.guard.CheckOperator
	}

	return func(call *Call) error {
		if err := check(call.Request.Context(), call.Origin(), permission.action); err != nil {
			return err
		}

		return route.Handle(call)
	}
}
