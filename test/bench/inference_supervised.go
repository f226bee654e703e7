package main

import (
	"context"
	"crypto/rand"
	"fmt"
	"regexp"

	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

var toolUseID = regexp.MustCompile(`toolu_\w+`)

// supervisedTurns compares the latency that the two modes add to the turns of a supervised agent.
// Each response calls a tool, and the next request returns its result.
func (b *bench) supervisedTurns(ctx context.Context) error {
	return b.withGateways(ctx, agentSet{count: 1, flags: []string{"--supervised"}}, func(c *comparison) error {
		hooks := map[*endpoint]func(ctx context.Context, id string) error{}
		for _, g := range c.gateways() {
			client, err := g.dial(ctx, g.keys[0])
			if err != nil {
				return err
			}
			defer client.Close()
			g.require = map[string]string{"Creto-Supervised": "true"}
			hooks[g.endpoint] = func(ctx context.Context, id string) error {
				_, err := cretov1.NewApprovalServiceClient(client).RequestApproval(ctx, &cretov1.RequestApprovalRequest{
					Tenant: g.tenant[:], IdempotencyKey: rand.Text(), ExecutionId: rand.Text(), CallId: id,
					Action: &cretov1.ApprovalAction{Operation: "tool.Read", Resource: "account:" + g.accounts[0], Parameters: `{"path":"main.go"}`, Erasable: true},
				})
				return err
			}
		}
		sessions := sessionSet{}
		load := callLoad{name: "supervised turn", concurrency: 1, rate: 20, chunks: 16}
		load.next = func(ctx context.Context, e *endpoint, response []byte) ([]byte, error) {
			id := "toolu_" + rand.Text()
			if response != nil {
				if id = string(toolUseID.Find(response)); id == "" {
					return nil, fmt.Errorf("the response calls no tool: %.500s", response)
				}
			}
			if hook := hooks[e]; hook != nil {
				if err := hook(ctx, id); err != nil {
					return nil, fmt.Errorf("request the decision on a tool call: %w", err)
				}
			}
			return sessions.of(e, turnBytes, "tool=tool_0").answer(id), nil
		}
		rounds, err := c.takeTurns(ctx, load, c.commit.endpoint, c.ahead.endpoint)
		if err != nil {
			return err
		}
		for _, p := range []float64{0.5, 0.99} {
			name := fmt.Sprintf("%s, added p%.0f, ahead / commit", load.name, 100*p)
			b.add(ratioFigure(name, "ms", rounds.added(c.ahead.endpoint, c.direct, p), rounds.added(c.commit.endpoint, c.direct, p)))
		}
		b.add(spareShare(load.name, rounds[c.ahead.endpoint]...))
		return nil
	})
}
