package tenant

import (
	"strings"

	"github.com/creto-systems/creto/meter/kind"
)

// mergeLimit applies the file's changes since the last run to a workload's stored quota. The workload's
// own limit and that of each customer share a quota, but they are two keys of the file, so a change of
// one must not undo a change of the other from the console. last is the file's value in creto.state.
// It returns false if both changed the same limit.
func mergeLimit(file, stored kind.QuotaBody, last string) (merged kind.QuotaBody, ok bool) {
	lastOwn, lastEach := splitLimit(last)
	fileOwn, fileEach := splitLimit(describeLimit(file, stateFormat(file.Meter)))
	own, each := splitLimit(describeLimit(stored, stateFormat(file.Meter)))
	// A command that replaces the quota must not leave the customers without a limit.
	lostEach := each == "" && fileEach != ""
	merged, ok = stored, true
	if fileOwn != lastOwn {
		merged.Limit = file.Limit
		ok = own == lastOwn || own == fileOwn
	}
	if fileEach != lastEach || lostEach {
		merged.Each = file.Each
		ok = ok && (each == lastEach || each == fileEach || lostEach)
	}
	if fileOwn != lastOwn && fileOwn == "" || len(stored.Thresholds) == 0 && (fileOwn != lastOwn || lostEach) {
		merged.Thresholds = file.Thresholds
	}
	return merged, ok
}

// splitLimit returns the two amounts in a text from describeLimit. One that is not set is "".
func splitLimit(text string) (own, each string) {
	for part := range strings.SplitSeq(text, ", ") {
		if amount, ok := strings.CutSuffix(part, perCustomer); ok {
			each = amount
		} else if !strings.HasPrefix(part, modePrefix) {
			own = part
		}
	}
	return own, each
}
