package launch

import (
	"crypto/rand"
	"sync"
)

// SessionID identifies the session of this process in its gaps; see sessionid.Header.
var SessionID = sync.OnceValue(rand.Text)
