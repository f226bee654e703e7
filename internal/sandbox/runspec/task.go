package runspec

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
}

// A Source is an issue or a pull request.
type Source struct {
	URL     string   `json:"url"`
	Title   string   `json:"title"`
	Authors []string `json:"authors"`           // of the text that the agent got
	Omitted int      `json:"omitted,omitempty"` // comments by people without write access
	Digest  string   `json:"sha256"`            // of that text
}

// PullRequest is the erasable arguments of a git.pull_request action, which opens a draft or adds a
// line to the description of an open pull request.
type PullRequest struct {
	Sandbox    uint64 `json:"sandbox"`
	Template   string `json:"template"`
	Repository string `json:"repository"`
	Number     int64  `json:"number,omitempty"` // 0 for a new one
	Head       string `json:"head"`
	Base       string `json:"base"`
	Title      string `json:"title"`
	Text       string `json:"text"`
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
}
