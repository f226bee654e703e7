package kind

import "time"

// ReasonRestored refuses what a restore has made void. Time is the restore's cutoff, and Index its
// leaf. It needs feature level 4.
const ReasonRestored Reason = "restored"

// RestoreNotice tells people what a restore means for a request that was open at its cutoff.
func RestoreNotice(cutoff int64) string {
	return "The cluster was restored to " + time.Unix(0, cutoff).UTC().Format(time.RFC3339) + ", which voided earlier approvals. " +
		"The action may already have run or been denied. Check the target system before you approve or request it again."
}

// RepeatNotice tells people what a restore means for a request that was opened soon after it.
func RepeatNotice(cutoff int64) string {
	return "The cluster was restored to " + time.Unix(0, cutoff).UTC().Format(time.RFC3339) + ", and later requests and decisions may be lost. " +
		"This action may have run or been denied before the restore. Check the target system before you approve it."
}

// RestoreWarning returns the notice for a request's two cutoffs, or "" if both are 0.
func RestoreWarning(restoredTo, afterRestoreTo int64) string {
	switch {
	case restoredTo != 0:
		return RestoreNotice(restoredTo)
	case afterRestoreTo != 0:
		return RepeatNotice(afterRestoreTo)
	}
	return ""
}
