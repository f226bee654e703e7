package audit

// A framework maps requirements to the lists that support them. The summaries are paraphrases.
type framework struct {
	Name, Title, Source string
	Controls            []control
	CannotShow          []string
}

type control struct {
	Ref, Title, Summary string
	// evidence has the lists that support the control. It is empty if the log cannot.
	evidence []string
	// related has the exceptions and other lists to read with it. They do not count as support.
	related []string
	Note    string
}

var frameworks = []*framework{
	{
		Name: "eu-ai-act", Title: "EU AI Act, Articles 12 and 14", Source: "Regulation (EU) 2024/1689, for high-risk AI systems",
		Controls: []control{
			{Ref: "Article 12(1)", Title: "Automatic logs",
				Summary:  "The system must be able to log events by itself for as long as it exists.",
				evidence: []string{"all", "model-calls", "sandboxes"}, related: []string{listRestores, listGaps, listUnused, "pruned"}},
			{Ref: "Article 12(2)", Title: "Traceability",
				Summary:  "Logs must help to spot risks and substantial changes, and to monitor the system in use.",
				evidence: []string{"delegated", "refusals", "config-changes"}, related: []string{listUnresolved, listResolved, "sandbox-gaps"}},
			{Ref: "Article 12(3)", Title: "Remote biometric identification",
				Summary: "These systems must also log when they were used, the database searched, the matching input and who checked the result.",
				Note:    "Creto does not record reference databases or matches."},
			{Ref: "Article 14(1) to (3)", Title: "Oversight measures",
				Summary:  "People must be able to oversee the system, with measures that fit its risk and autonomy.",
				evidence: []string{"approvals", "decisions", "policy-refusals"}, related: []string{"policies", listOwners, "standing-grants", listUnreviewed, listReviewed, listEarlySteps, listReapproved}},
			{Ref: "Article 14(4)(a) to (c)", Title: "Understanding the system",
				Summary: "Overseers must be able to know the system's limits, notice faults, avoid trusting it blindly and interpret its output.",
				related: []string{"comments", "reviews"}, Note: "The log shows what approvers did, not what they understood."},
			{Ref: "Article 14(4)(d)", Title: "Overriding the system",
				Summary:  "Overseers must be able to set the system's output aside, replace it or undo it.",
				evidence: []string{"overrides"}, related: []string{"denials"}},
			{Ref: "Article 14(4)(e)", Title: "Stopping the system",
				Summary:  "Overseers must be able to step in or halt the system safely.",
				evidence: []string{"kill-switch", "revocations"}, Note: "A kill switch refuses new work. It does not interrupt calls that are running."},
			{Ref: "Article 14(5)", Title: "Confirmation by two people",
				Summary:  "As a rule, two qualified people must each confirm a remote biometric identification before anyone acts on it.",
				evidence: []string{"multiple-approvals"}, Note: "The log does not show whether a request concerned an identification. Approvals given in advance count too."},
		},
		CannotShow: []string{
			"Whether the system is high-risk, or whether the organization is its provider or deployer.",
			"The competence, training and authority of the approvers.",
			"Prompts and outputs. The log has at most their digests.",
		},
	},
	{
		Name: "sox", Title: "SOX Section 404", Source: "Sarbanes-Oxley Act, 15 U.S.C. 7262. The act lists no controls; these are areas that assessments commonly test",
		Controls: []control{
			{Ref: "404(a)", Title: "Authorization of transactions",
				Summary:  "Management assesses its controls over financial reporting, such as approval before an action is taken.",
				evidence: []string{"approvals", "grants", "denials", "executions"}, related: []string{listOwners, "standing-grants", listUnreviewed, listReviewed, "unknown-results", listEarlySteps, listReapproved}},
			{Ref: "404(a)", Title: "Segregation of duties",
				Summary:  "The person behind a request should not be the one who approves it.",
				evidence: []string{"decisions", "self-approvals"}, related: []string{"self-reviews", "multiple-approvals", listOwners},
				Note: "The ledger refuses votes from the requester's delegation chain. A sample of approvals rechecks this for each request. The log cannot show that two identities are two people."},
			{Ref: "404(a)", Title: "Access to programs and data",
				Summary:  "Granting, changing and removing access should be controlled.",
				evidence: []string{"access-changes", "access-refusals"}, related: []string{"flagged"}},
			{Ref: "404(a)", Title: "Change management",
				Summary:  "Changes to rules, limits and prices should be attributable.",
				evidence: []string{"config-changes"}, Note: "The log shows who signed a change, not whether it was tested or reviewed."},
			{Ref: "404(a)", Title: "Completeness of records",
				Summary:  "The records behind reported figures should be complete, and corrections should be visible.",
				evidence: []string{"usage", "invoices"}, related: []string{listRestores, "corrections", listGaps, listUnused, listUnresolved, listResolved, "refused-settlements", "voided"}},
			{Ref: "404(b)", Title: "Auditor's attestation",
				Summary: "Where required, the external auditor reports on management's assessment.",
				Note:    "This is the auditor's own work. Populations and samples can serve as its input."},
		},
		CannotShow: []string{
			"Which agents and actions affect the financial statements, or whether a deficiency is material.",
			"Whether the controls are well designed, and whether access was reviewed periodically.",
			"Postings to the general ledger, or changes to software.",
		},
	},
	{
		Name: "hipaa", Title: "HIPAA 164.312(b)", Source: "Security Rule, 45 CFR 164.312(b), audit controls",
		Controls: []control{
			{Ref: "164.312(b)", Title: "Recording activity",
				Summary:  "Systems that hold or use electronic protected health information need a way to record what happens in them.",
				evidence: []string{"all", "delegated", "model-calls", "access-changes", "sign-ins"}, related: []string{listRestores, listGaps, listUnused, "erasures", "pruned"}},
			{Ref: "164.312(b)", Title: "Examining activity",
				Summary: "The organization also needs a way to inspect that record.",
				related: []string{"reviews", "access-refusals", listUnreviewed, listReviewed},
				Note:    "The log does not record whether anyone examines it. A review covers one approval request, and is not an examination of system activity."},
		},
		CannotShow: []string{
			"Which entries involved protected health information, or which patient they concerned.",
			"Whether anyone reviews the log regularly.",
			"The other safeguards of the Security Rule, and agreements with model providers.",
		},
	},
	{
		Name: "pci-dss", Title: "PCI DSS Requirement 10", Source: "Payment Card Industry Data Security Standard, version 4.0.1",
		Controls: []control{
			{Ref: "10.2.1.1", Title: "Access to cardholder data",
				Summary: "Each user's access to cardholder data is logged.", Note: "Creto does not know which data is cardholder data."},
			{Ref: "10.2.1.2", Title: "Administrative actions",
				Summary:  "What administrators do is logged.",
				evidence: []string{"administration", "config-changes"}, Note: "Cluster administration is in the system log, which this pack does not include."},
			{Ref: "10.2.1.3", Title: "Access to the logs",
				Summary: "Reading the logs is itself logged.", Note: "The tenant's log does not record reads."},
			{Ref: "10.2.1.4", Title: "Invalid access attempts",
				Summary:  "Failed attempts to gain access are logged.",
				evidence: []string{"access-refusals"}, Note: "A request that fails authentication is rejected without an entry."},
			{Ref: "10.2.1.5", Title: "Changes to credentials",
				Summary:  "New accounts, new privileges and changed credentials are logged.",
				evidence: []string{"access-changes"}},
			{Ref: "10.2.2", Title: "Content of a record",
				Summary:  "A record says who did what, when, from where, to which resource, and whether it succeeded.",
				evidence: []string{"all"}, related: []string{"unknown-accountable", "missing-payloads"},
				Note: "Entries identify their origin by signer and delegation. They have no network address."},
			{Ref: "10.3.2, 10.3.4", Title: "Protection from changes",
				Summary:  "Nobody can alter the logs unnoticed.",
				evidence: []string{"all"}, related: []string{listRestores, "erasures", "voided"},
				Note: "Verification detects any change to these entries. The log does not show that a change would raise an alert."},
			{Ref: "10.4.1", Title: "Daily review",
				Summary: "Security events are reviewed every day.", Note: "The log does not record who reviewed it."},
			{Ref: "10.5.1", Title: "Retention",
				Summary: "Logs are kept for a year, and the last three months are ready for analysis.",
				related: []string{"retention", "pruned"},
				Note:    "One period cannot show how long entries are kept. Check the retention settings, or ask for a pack of a period that is a year old."},
			{Ref: "10.6.1", Title: "Synchronized clocks",
				Summary:  "System clocks are kept in step.",
				evidence: []string{"certified-time"}, related: []string{"carried-time", "degraded-time"},
				Note: "Certification shows that the nodes' clocks agreed, not which time source they used."},
		},
		CannotShow: []string{
			"The scope of the cardholder data environment, or the logs of its other components.",
			"The parts of Requirement 10 that are not listed, such as written procedures, log backups and the response to failed controls.",
		},
	},
	{
		Name: "fedramp", Title: "FedRAMP SC-7", Source: "NIST SP 800-53 Revision 5, SC-7, boundary protection",
		Controls: []control{
			{Ref: "SC-7a", Title: "Traffic at the boundary",
				Summary:  "Traffic across the system's outer boundary and its main inner ones is watched and controlled.",
				evidence: []string{"egress-allowed", "egress-blocked", "model-calls"}, related: []string{"sandbox-gaps"},
				Note: "A sandbox report covers an interval and can hold several decisions."},
			{Ref: "SC-7b", Title: "Separate public networks",
				Summary: "Components that the public can reach are kept apart from internal networks.", Note: "The log does not describe the network."},
			{Ref: "SC-7c", Title: "Managed interfaces",
				Summary:  "Outside systems are reached only through controlled connection points.",
				evidence: []string{"sandbox-receipts"}, related: []string{"sandboxes"}, Note: "A receipt is the statement of the node that ran the sandbox."},
			{Ref: "SC-7(5)", Title: "Deny by default",
				Summary:  "Traffic is blocked unless a rule allows it.",
				evidence: []string{"egress-blocked"}, related: []string{"policies"}, Note: "The policies in force, which may predate the period, determine how much is allowed."},
		},
		CannotShow: []string{
			"Inbound traffic, or the traffic of agents that run outside Creto's sandboxes and gateway.",
			"The authorization boundary, firewalls, and the enhancements of SC-7 that are not listed.",
		},
	},
}

// Frameworks returns the names of the frameworks.
func Frameworks() []string {
	names := make([]string, len(frameworks))
	for i, f := range frameworks {
		names[i] = f.Name
	}
	return names
}
