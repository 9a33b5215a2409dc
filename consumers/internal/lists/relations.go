package lists

import (
	"fmt"
	"slices"
	"strings"

	"github.com/cqrsflow/cqrsflow/event"
	"github.com/cqrsflow/cqrsflow/internal/model/aggregates"
	"github.com/cqrsflow/cqrsflow/internal/model/usercode"
	"github.com/cqrsflow/cqrsflow/internal/readmodel"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/listing"
	"github.com/cqrsflow/cqrsflow/internal/readmodel/sqlviews"
)

// userSeparator joins the users of a relation, because PostgreSQL has no arrays of arrays with different lengths. It is
// not valid in an ID.
const userSeparator = ","

// columnType returns the SQL type of a relation's column.
func columnType(relation aggregates.Relation) string {
	if relation.Many {
		return "text[]"
	}

	return "text"
}

// Relations implements readmodel.Related.
func (m Model) Relations() sqlviews.Relations {
	conditions := map[string]string{}
	for _, relation := range m.List.Type.Relations {
		column := listing.RelationColumn(relation)
		conditions[relation.Name] = column + " = $user"
		if relation.Many {
			// PostgreSQL assumes that either test matches one of a few hundred rows. With only one, it would expect to
			// reach a LIMIT sooner without the index, and would read the whole table for a user with few rows.
			conditions[relation.Name] = column + " @> ARRAY[$user] AND " + column + " && ARRAY[$user]"
		}
	}

	return sqlviews.Relations{m.Name(): conditions}
}

// usersOf returns the users in a relation for each row, joined by userSeparator.
func usersOf(relation aggregates.Relation, rows []*row) (joined []string, err error) {
	joined = make([]string, 0, len(rows))
	for _, r := range rows {
		users, err := r.users(relation)
		if err != nil {
			return nil, err
		}

		joined = append(joined, strings.Join(users, userSeparator))
	}

	return joined, nil
}

// users is Users for a row. A panic of the application's function rejects the row's last event.
func (r *row) users(relation aggregates.Relation) ([]string, error) {
	users, err := usercode.CatchResult(func() ([]string, error) { return Users(relation, r.id, r.State), nil })
	if err != nil {
		return nil, readmodel.Reject(r.last, fmt.Errorf("the relation %q: %w", relation.Name, err))
	}

	return users, nil
}

// Users returns the users that a row has in a relation. It leaves out invalid IDs, because no caller can have such an
// ID, and because an index could not hold all of them.
func Users(relation aggregates.Relation, id event.StreamID, state any) []string {
	// The application's function may not expect an empty state.
	if aggregates.IsDeleted(state) || aggregates.IsAbsent(state) {
		return nil
	}

	users := relation.Users(id, state)
	users = slices.DeleteFunc(users, func(user string) bool { return event.CheckStreamID(user) != nil })
	slices.Sort(users) // a rebuild must result in the same row, even if the users come from a map
	return slices.Compact(users)
}
