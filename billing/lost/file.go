package lost

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"

	"github.com/creto-systems/creto/billing"
	"github.com/creto-systems/creto/nhi"
)

const (
	// FileVersion is the version of a File.
	FileVersion = 1
	// MaxFileEvents limits the usage in a File, which is read into memory.
	MaxFileEvents = 1_000_000

	maxFileBytes = 4 << 30
)

// File is what a restore has lost of a tenant's billing, as far as the archive shows. It has no names
// and no addenda, so it cannot bring back what was erased.
type File struct {
	Version  int            `json:"version"`
	Tenant   nhi.ID         `json:"tenant"`
	Coverage Coverage       `json:"coverage"`
	Numbers  []billing.Lost `json:"numbers,omitempty"` // ascending in each series
	Usage    []FileUsage    `json:"usage,omitempty"`   // in log order
}

// FileUsage is lost usage with its payer.
type FileUsage struct {
	Usage
	Customer nhi.ID `json:"customer,omitzero"` // zero if the restored state has none for it
	// Reservation is set if the usage has settled a reservation that is lost too.
	Reservation *Reservation `json:"reservation,omitempty"`
}

// Amount is a cost in the units of its money meter.
type Amount uint64

// UnmarshalJSON refuses null, which the decoder would read as zero.
func (a *Amount) UnmarshalJSON(data []byte) error {
	n, err := strconv.ParseUint(string(data), 10, 64)
	*a = Amount(n)
	return err
}

// Reservation is the request of a lost reservation. Its sender is that of the usage.
type Reservation struct {
	ID     nhi.ID     `json:"id"`
	Intent nhi.Digest `json:"intent"`
}

// refusal returns an event that uses up the reservation's ID, so that a retry of its job reserves nothing.
func (r *Reservation) refusal(u *Usage, settled *nhi.Event) (Usage, error) {
	ev := *settled
	ev.ID, ev.Gateway = r.ID, &nhi.Gateway{Intent: r.Intent}
	payload, err := ev.Encode()
	return Usage{Event: payload, Committed: u.Committed, Unbilled: true}, err
}

// FileName returns the name of a tenant's File in the directory of a restore.
func FileName(tenant nhi.ID) string { return "lost-" + tenant.String() + ".json" }

// BranchFileName is FileName for a further branch of the log, counted from 0.
func BranchFileName(tenant nhi.ID, branch int) string {
	return fmt.Sprintf("lost-%s-%d.json", tenant, branch+2)
}

// ReadFile parses and checks a File.
func ReadFile(r io.Reader) (*File, error) {
	f := new(File)
	d := json.NewDecoder(io.LimitReader(r, maxFileBytes))
	d.DisallowUnknownFields()
	if d.Decode(f) != nil || d.More() || f.Version != FileVersion || len(f.Usage) > MaxFileEvents {
		return nil, errors.New("the file is damaged, is from a newer release, or is not the lost-TENANT.json of a restore")
	}
	for i := range f.Numbers {
		if err := CheckNumber(&f.Numbers[i]); err != nil {
			return nil, fmt.Errorf("number %d: %w", i+1, err)
		}
	}
	for i := range f.Usage {
		if _, err := f.Usage[i].decode(); err != nil {
			return nil, fmt.Errorf("event %d: %w", i+1, err)
		}
	}
	return f, f.Coverage.check()
}
