package forge

import (
	"context"
	"fmt"
	"net/http"
	"slices"
)

const threadsQuery = `query($id: ID!) { node(id: $id) { ... on PullRequest {
	reviewThreads(first: 100) { nodes { isResolved comments(first: 100) { nodes { id } } } } } } }`

// reviews lists the submitted reviews of GitHub or Gitea, and their comments on code. It sets Resolved.
func (c *Client) reviews(ctx context.Context, p *PullRequest) (all []item, _ error) {
	route := fmt.Sprintf("/pulls/%d/reviews", p.number())
	reviews, err := list[item](ctx, c, route, nil)
	if err != nil {
		return nil, err
	}
	var routes []string // of the comments
	if c.kind == GitHub {
		routes = append(routes, fmt.Sprintf("/pulls/%d/comments", p.number()))
	}
	for _, review := range reviews {
		if review.State == "PENDING" || review.State == "REQUEST_REVIEW" {
			continue
		}
		// Gitea also dismisses a review when its author submits the next one.
		review.Created, review.Resolved = review.Submitted, review.State == "DISMISSED" || review.Dismissed
		all = append(all, review)
		if c.kind == Gitea {
			routes = append(routes, fmt.Sprintf("%s/%d/comments", route, review.ID))
		}
	}
	var comments []item
	for _, route := range routes {
		more, err := list[item](ctx, c, route, nil)
		if err != nil {
			return nil, err
		}
		comments = append(comments, more...)
	}
	resolved := c.resolvedOnGitHub(ctx, p)
	for i := range comments {
		// Gitea marks the first comment of a conversation, which is all those on one line of one commit.
		comments[i].Resolved = slices.Contains(resolved, comments[i].NodeID) || slices.ContainsFunc(comments, func(first item) bool {
			return first.Resolver != nil && c.place(&first) == c.place(&comments[i]) && first.lineOf == comments[i].lineOf
		})
	}
	return append(all, comments...), nil
}

// resolvedOnGitHub returns the IDs of the comments in resolved threads. Without an answer, the agent gets them all.
func (c *Client) resolvedOnGitHub(ctx context.Context, p *PullRequest) (ids []string) {
	if c.kind != GitHub {
		return nil
	}
	type thread struct {
		IsResolved bool
		Comments   struct{ Nodes []struct{ ID string } }
	}
	var answer struct {
		Data struct {
			Node struct{ ReviewThreads struct{ Nodes []thread } }
		}
	}
	_ = c.send(ctx, http.MethodPost, c.graphQL, map[string]any{"query": threadsQuery, "variables": map[string]string{"id": p.NodeID}}, &answer)
	for _, t := range answer.Data.Node.ReviewThreads.Nodes {
		for _, comment := range t.Comments.Nodes {
			if t.IsResolved {
				ids = append(ids, comment.ID)
			}
		}
	}
	return ids
}
