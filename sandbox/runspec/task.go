package runspec

import "slices"

// Task is the erasable arguments of a run.task action. The node records one before the program
// starts, if the run has --issue, --branch, --pull-request or --wait.
type Task struct {
	Sandbox    uint64 `json:"sandbox"`
	Template   string `json:"template"`
	Repository string `json:"repository"`          // the URL
	Command    string `json:"command"`             // as the user typed it
	Continues  string `json:"continues,omitempty"` // the branch of --branch
	// Sources are the issue and the pull request whose text the agent got.
	Sources []Source `json:"sources,omitempty"`
	// Merge is set if the run can open or change a pull request.
	Merge *MergeRule `json:"merge,omitempty"`
}

// A MergeRule is what the git host requires before it merges into a pull request's base. The pull
// request's author is the run's token, so the person who started the run can give one of the approvals.
type MergeRule struct {
	Base      string `json:"base"`
	Approvals int    `json:"approvals"`         // 0 if Unknown is set
	Unknown   string `json:"unknown,omitempty"` // why the rule could not be read
}

// SelfApproval says that a run's starter can approve and merge its pull request without a second person.
const SelfApproval = "the base branch allows self-approval by whoever started the run"

// Warning says why self-approval is or may be possible. It returns "" if it is not, or if m is nil.
func (m *MergeRule) Warning() string {
	switch {
	case m == nil || m.Approvals >= 2:
		return ""
	case m.Unknown != "":
		return "it is unknown whether " + SelfApproval + ": " + m.Unknown
	case m.Approvals == 1:
		return SelfApproval + ", because it needs only one approval"
	}
	return SelfApproval + ", because it needs no approval"
}

// A Source is an issue or a pull request.
type Source struct {
	URL     string   `json:"url"`
	Title   string   `json:"title"`
	Authors []string `json:"authors"`           // of the text that the agent got
	Omitted int      `json:"omitted,omitempty"` // comments by people without write access
	Digest  string   `json:"sha256"`            // of that text
	// Unverified are the people whose text or label was accepted although the token could not tell
	// whether they have write access. Only records of release 0.8 have any.
	Unverified []string `json:"unverified,omitempty"`
}

// MarkedAuthors returns the authors for display, with a caveat for those who are unverified.
func (s *Source) MarkedAuthors() []string {
	authors := slices.Clone(s.Authors)
	for i, name := range authors {
		if slices.Contains(s.Unverified, name) {
			authors[i] += " (write access not verified)"
		}
	}
	return authors
}

// PullRequest is the erasable arguments of a git.pull_request action, which opens a draft, or adds to
// the description or the comments of an open pull request.
type PullRequest struct {
	Sandbox    uint64 `json:"sandbox"`
	Template   string `json:"template"`
	Repository string `json:"repository"`
	Number     int64  `json:"number,omitempty"` // 0 for a new one
	Head       string `json:"head"`
	Base       string `json:"base"`
	Title      string `json:"title"`
	Text       string `json:"text"`
	// Comment is set if Text is a comment, and not a part of the description. With OnIssue, Number
	// is that of the issue for which the run has opened no pull request.
	Comment bool `json:"comment,omitempty"`
	OnIssue bool `json:"on_issue,omitempty"`
	// Merge is nil if the node is of release 0.7.
	Merge *MergeRule `json:"merge,omitempty"`
}

// Result is the erasable arguments of a run.result action. The node records one after it has
// delivered a run's work.
type Result struct {
	Sandbox     uint64 `json:"sandbox"`
	Template    string `json:"template"`
	Branch      string `json:"branch,omitempty"`       // that has the run's commits
	PullRequest string `json:"pull_request,omitempty"` // its URL
	// Undelivered has one sentence for each push or pull request that did not reach the git host.
	Undelivered []string `json:"undelivered,omitempty"`
	// Withheld has one sentence for each part of the work that is only in the run's saved work.
	Withheld []string `json:"withheld,omitempty"`
	// Answer is the agent's last answer, if the repository is not private and so does not get it.
	Answer string `json:"answer,omitempty"`
}
