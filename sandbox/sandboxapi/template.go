package sandboxapi

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"slices"
	"strings"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

// TemplateBody validates a template and fills in its defaults.
func TemplateBody(p *cretov1.SandboxTemplate) (*kind.TemplateBody, error) {
	class, err := kind.ParseClass(cmp.Or(p.GetIsolation(), kind.UserspaceKernel.String()))
	if err != nil {
		return nil, err
	}
	text, prefixed := strings.CutPrefix(p.GetDigest(), "sha256:")
	digest, err := hex.DecodeString(text)
	if !prefixed || err != nil || len(digest) != len(nhi.Digest{}) {
		return nil, fmt.Errorf("digest %q is not sha256: and 64 hexadecimal digits", p.GetDigest())
	}
	for _, key := range [][]byte{p.GetProvenanceKey(), p.GetVerifierKey()} {
		if _, err := x509.ParsePKIXPublicKey(key); len(key) > 0 && err != nil {
			return nil, &kind.InvalidError{Field: "provenance_key or verifier_key", Reason: "is not a PKIX public key in DER"}
		}
	}
	b := &kind.TemplateBody{
		Name: p.GetName(), Image: p.GetImage(), Digest: nhi.Digest(digest), Class: class, Warm: uint64(p.GetWarm()),
		Resources: resourcesOf(p.GetResources()).Or(kind.DefaultResources()),
		Builder:   p.GetProvenanceBuilder(), BuilderKey: p.GetProvenanceKey(), VerifierKey: p.GetVerifierKey(), Writable: p.GetWritable(),
	}
	return b, b.Check()
}

func describeTemplate(b *kind.TemplateBody, budget *kind.TemplateBudgetBody) *cretov1.SandboxTemplate {
	t := &cretov1.SandboxTemplate{
		Name: b.Name, Image: b.Image, Digest: "sha256:" + hex.EncodeToString(b.Digest[:]), Isolation: b.Class.String(), Warm: uint32(b.Warm),
		Resources: sandbox.DescribeResources(b.Resources), ProvenanceBuilder: b.Builder, ProvenanceKey: b.BuilderKey, VerifierKey: b.VerifierKey,
		Writable: b.Writable,
	}
	if budget.Initial() != "" {
		t.Budget = &cretov1.SandboxTemplateBudget{DefaultBudget: string(budget.Default), MaxBudget: string(budget.Max)}
	}
	return t
}

// SetSandboxTemplate commits sandbox.template, and sandbox.template.budget if that changes.
func (s *Service) SetSandboxTemplate(ctx context.Context, req *cretov1.SetSandboxTemplateRequest) (*cretov1.SetSandboxTemplateResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.SetTemplate)
	if err != nil {
		return nil, err
	}
	b, err := TemplateBody(req.GetTemplate())
	if err != nil {
		return nil, invalid(err)
	}
	budget, err := sandboxspec.FromAPI(req.GetTemplate()).BudgetBody(b.Name)
	if err != nil {
		return nil, invalid(err)
	}
	old := kind.TemplateBudgetBody{Name: b.Name}
	if err := s.read(ctx, c.tenant, current, func(st *state) error {
		if t, ok := sandbox.GetTemplate(st, b.Name); ok {
			old.Default, old.Max = t.Budget.Default, t.Budget.Max
		}
		return nil
	}); err != nil {
		return nil, err
	}
	if req.GetTemplate().GetBudget() == nil {
		budget = &old
	}
	if _, err = c.submit(ctx, kind.SetTemplate, "", b.Encode); err == nil && *budget != old {
		_, err = c.submit(ctx, kind.SetTemplateBudget, "", budget.Encode)
	}
	return &cretov1.SetSandboxTemplateResponse{Template: describeTemplate(b, budget)}, err
}

// DeleteSandboxTemplate commits sandbox.template.remove.
func (s *Service) DeleteSandboxTemplate(ctx context.Context, req *cretov1.DeleteSandboxTemplateRequest) (*cretov1.DeleteSandboxTemplateResponse, error) {
	c, err := s.caller(ctx, req.GetTenant(), kind.RemoveTemplate)
	if err != nil {
		return nil, err
	}
	if _, err = c.submit(ctx, kind.RemoveTemplate, "", (&kind.RemoveTemplateBody{Name: req.GetName()}).Encode); status.Code(err) == codes.NotFound {
		err = nil
	}
	return new(cretov1.DeleteSandboxTemplateResponse), err
}

// ListSandboxTemplates returns the templates and their pools.
func (s *Service) ListSandboxTemplates(ctx context.Context, req *cretov1.ListSandboxTemplatesRequest) (*cretov1.ListSandboxTemplatesResponse, error) {
	resp := new(cretov1.ListSandboxTemplatesResponse)
	err := s.read(ctx, nhi.ID(req.GetTenant()), current, func(st *state) error {
		resp.Read = st.info
		nodes := sandbox.Nodes(st)
		for _, t := range sandbox.Templates(st) {
			resp.Pools = append(resp.Pools, s.pool(st, nodes, t))
		}
		return nil
	})
	return resp, err
}

// pool combines a template with what the attached nodes report about it.
func (s *Service) pool(st *state, nodes []sandbox.NodeInfo, t *sandbox.Template) *cretov1.SandboxPool {
	pool, id := &cretov1.SandboxPool{Template: describeTemplate(&t.Body, &t.Budget), Index: t.Index}, t.Body.ID()
	for _, n := range nodes {
		if n.Serves(&t.Body) {
			pool.Nodes++
		}
		a := s.attachment(nodeKey{st.Tenant().ID, n.ID})
		if a == nil {
			continue
		}
		for _, p := range a.pools.Load().GetPools() {
			if !bytes.Equal(p.GetTemplateId(), id[:]) {
				continue
			}
			pool.Ready += p.GetReady()
			if problem := p.GetProblem(); problem != "" && !slices.Contains(pool.Problems, problem) {
				pool.Problems = append(pool.Problems, problem)
			}
		}
	}
	return pool
}
