package forge

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"time"
)

// labelDelay is how much later than a label a host can date the issue's update for that label.
const labelDelay = 2 * time.Second

const lastEditQuery = `query($id: ID!) { node(id: $id) { ... on Issue { createdAt lastEditedAt } } }`

// lastEdit returns when an issue's description was last written. Only GitHub tells. Without its
// answer, every update counts as an edit, also a comment.
func (c *Client) lastEdit(ctx context.Context, issue *item) time.Time {
	var answer struct {
		Data struct {
			Node struct{ CreatedAt, LastEditedAt time.Time }
		}
		Errors []any
	}
	if c.kind == GitHub {
		query := map[string]any{"query": lastEditQuery, "variables": map[string]string{"id": issue.NodeID}}
		err := c.send(ctx, http.MethodPost, c.graphQL, query, &answer)
		if node := answer.Data.Node; err == nil && len(answer.Errors) == 0 && !node.CreatedAt.IsZero() {
			return cmp.Or(node.LastEditedAt, node.CreatedAt)
		}
	}
	return issue.Updated.Add(-labelDelay)
}

// labeled reports whether a writer has added a label to an issue since its last edit.
func (w *writers) labeled(ctx context.Context, route string, issue *item) (bool, error) {
	type event struct {
		Event, Action, Type, Body string
		Actor, User               user
		Label                     struct{ Name string }
		Created                   time.Time `json:"created_at"`
	}
	route += map[string]string{GitHub: "/events", GitLab: "/resource_label_events", Gitea: "/timeline"}[w.kind]
	events, err := list[event](ctx, w.Client, route, nil)
	if err != nil {
		return false, err
	}
	edited := w.lastEdit(ctx, issue)
	var labels []event // that the issue still has
	for _, e := range events {
		switch {
		case e.Event == "renamed" && e.Created.After(edited):
			edited = e.Created
		case e.Event == "labeled" || e.Action == "add" || e.Type == "label" && e.Body == "1":
			labels = append(labels, e)
		case e.Event == "unlabeled" || e.Action == "remove" || e.Type == "label":
			labels = slices.DeleteFunc(labels, func(added event) bool { return added.Label == e.Label })
		}
	}
	for _, e := range labels {
		if e.Created.Before(edited) {
			continue
		}
		if trusted, err := w.has(ctx, cmp.Or(e.Actor, e.User)); trusted || err != nil {
			return trusted, err
		}
	}
	return false, nil
}
