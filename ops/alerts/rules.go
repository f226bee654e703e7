package alerts

import (
	"strings"

	"github.com/creto-systems/creto/ops/doctor"
)

// Every warning and failure of the doctor is mailed, unless a table here has the reason not to.
// docs/operations/alerts.md repeats both tables.

// unmailed has the checks that send no mail.
var unmailed = map[string]string{
	"access":      "It concerns only the person who runs the command",
	"client":      "It concerns only the person who runs the command",
	"config":      "Such a node does not start, which is mailed",
	"keys":        "Such a node does not start, which is mailed",
	"alerts":      "It means that mail cannot be sent",
	"version":     "It is normal during an upgrade, until you finalize",
	"expiry":      "Owners and admins get a notice of their own",
	"admins":      "It stops no work, and a change request says why it cannot be confirmed",
	"people":      "The person is told when they sign in",
	"sandboxes":   "The person who starts a sandbox is told",
	"channels":    "Requests still wait in the console and escalate",
	"restore":     "Setup and the console show it",
	"roles":       "It is advice on the configuration, and stops no work",
	"scim":        "It is advice on the configuration, and stops no work",
	"supervision": "It is advice on the configuration, and stops no work",
	"teams":       "It is advice on the configuration, and stops no work",
	"starters":    "The job's own request says so",
}

// unmailedWarnings has the checks whose warnings are mailed only if they are [doctor.Finding.Failing].
var unmailedWarnings = map[string]string{
	"node":    "A drain or a lag is normal during a restart",
	"quorum":  "The missing node is mailed",
	"gateway": "A manual cluster can omit a gateway on purpose",
	"ca":      "A replacement takes several steps",
	"backup":  "It is advice on the configuration, and stops no work",
	"keyring": "It is advice on the configuration, and stops no work",
	"archive": "A lag passes by itself",
	"bucket":  "A backup or an archive that fails is mailed",
}

// escalating has the checks in which a warning can become a failure that stops work. That is mailed
// too. The hosts of a cluster are alike, so each sends one mail for all nodes. The forecast in capacity
// is apart from disk, or its weeks-old mail would stand for the later warning.
var escalating = map[string]bool{"clock": true, "disk": true, "capacity": true}

// failureMark ends the name of an escalating check in the key of its failure.
const failureMark = "!"

func isMailed(f doctor.Finding) bool {
	isAdvice := f.Level == doctor.Warning && unmailedWarnings[f.Check] != "" && !f.Failing
	return f.Level != doctor.OK && unmailed[f.Check] == "" && !isAdvice && !f.Consequence
}

// keyOf identifies a failure on all nodes. The message is no part of it, because its numbers change.
func keyOf(f doctor.Finding) string {
	switch {
	case escalating[f.Check] && f.Level == doctor.Failure:
		return f.Check + failureMark + "/"
	case escalating[f.Check]:
		return f.Check + "/"
	case f.Subject != "":
		return f.Check + " " + strings.ReplaceAll(f.Subject, "/", " ") + "/" + f.Node
	}
	return f.Check + "/" + f.Node
}

// splitKey returns the check of a key, and its node or "".
func splitKey(key string) (check, node string) {
	name, node, _ := strings.Cut(key, "/")
	check, _, _ = strings.Cut(name, " ")
	return strings.TrimSuffix(check, failureMark), node
}
