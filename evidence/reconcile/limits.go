package reconcile

import (
	"fmt"

	"github.com/creto-systems/creto/evidence/reconcile/providerfile"
)

// These bound the memory of one run, because a small gzip file can hold gigabytes of text.
const (
	maxValueSize = 8 << 10 // bytes; an ARN has at most 2,048
	maxModels    = 10_000
	maxCalls     = 50_000_000
	// maxTotalsSize limits the different totals. Each counts as its names and totalOverhead.
	maxTotalsSize = 512 << 20
	totalOverhead = 256
)

// tally counts what a run keeps of its files.
type tally struct {
	models     map[string]bool
	totalsSize int
}

// admit returns an error if a record would exceed a limit. file has the totals of the record's file.
func (p *records) admit(perCall bool, r *providerfile.Record, file totalTable) error {
	if n := max(len(r.Model), len(r.RequestID), len(r.CallID), len(r.Item), len(r.Caller), len(r.Scope)); n > maxValueSize {
		return fmt.Errorf("a name or ID has %d bytes, and the limit is %d; use the file as the provider exported it", n, maxValueSize)
	}
	if p.kept.models[r.Model] = true; len(p.kept.models) > maxModels {
		return fmt.Errorf("the files name more than %d models; use them as the provider exported them", maxModels)
	}
	if perCall {
		if p.lines.size == maxCalls {
			return fmt.Errorf("the files have more than %d calls; reconcile a shorter period", maxCalls)
		}
		return nil
	}
	if key := totalKeyOf(r); file[key] == nil && p.totals[key] == nil {
		p.kept.totalsSize += totalOverhead + len(r.Model) + len(r.Item) + len(r.Scope)
	}
	if p.kept.totalsSize > maxTotalsSize {
		return fmt.Errorf("the totals need more than %d MiB; export daily totals, or a shorter period", maxTotalsSize>>20)
	}
	return nil
}
