package launch

import "fmt"

const deliveryRules = `You are in a sandbox that is deleted when you exit. Git needs no credentials from you.
Commit your work on the current branch, %s. When you exit, Creto pushes it, and opens
or updates the pull request if the user asked for one. You need neither gh nor the git host's API.
Commit each new file that belongs to the change, and no credential, scratch file or data from elsewhere.
Creto pushes no other branch, and can leave out new files that you have not committed.
Push only if the task asks for another branch. Such a push can need a person's approval. Creto then
sends it for you, so report git's message and link, and go on.
Your last message can be posted on the pull request, so write it for the reviewers: what you did, and
what you left. The git host can refuse a change to its CI workflows, and with it all of your work.
`

const taskRules = `The issue and the review comments of your task are in %s. Read that file first.
`

// DescribeTask tells Claude Code about the file with its task, and the branch that Creto pushes for
// it. Either can be empty. Call it before Install.
func (p *Sandboxed) DescribeTask(file, branch string) {
	if p.files[guestRules] == "" {
		return
	}
	if branch != "" {
		p.files[guestRules] = fmt.Sprintf(deliveryRules, branch)
	}
	if file != "" {
		p.files[guestRules] += fmt.Sprintf(taskRules, file)
	}
}
