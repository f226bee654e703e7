package authn

import "time"

// ShortLifetime is the lifetime below which a credential is meant to end. Such a credential raises
// no expiry warning, and a renewal of everything that is expiring leaves it out.
const ShortLifetime = 8 * 24 * time.Hour
