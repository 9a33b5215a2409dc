package personal

import "time"

// UnusedStoreAge is how long the command processor keeps a local store with personal data that is not in use. The time
// lets a partition return to its store, and lets an operator examine a damaged store after a weekend.
const UnusedStoreAge = 3 * 24 * time.Hour
