package manifest

import (
	"cmp"
	"context"
	"crypto/sha256"
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/creto-systems/creto/internal/numeral"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/driver"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

func (spec *Manifest) checkSandboxTemplates() error {
	for _, name := range slices.Sorted(maps.Keys(spec.SandboxTemplates)) {
		if _, err := spec.SandboxTemplates[name].Body(name); err != nil {
			return fmt.Errorf("sandbox template %s: %w", name, err)
		}
		if _, err := spec.SandboxTemplates[name].BudgetBody(name); err != nil {
			return fmt.Errorf("sandbox template %s: %w", name, err)
		}
	}
	return nil
}

func listSandboxTemplates(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (map[string]*sandboxspec.Template, error) {
	r, err := cretov1.NewSandboxSessionServiceClient(conn).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: tenant[:]})
	templates := make(map[string]*sandboxspec.Template)
	for _, p := range r.GetPools() {
		templates[p.GetTemplate().GetName()] = sandboxspec.FromAPI(p.GetTemplate())
	}
	return templates, err
}

func planSandboxTemplates(ctx context.Context, cfg Config, spec *Manifest) ([]Change, error) {
	const resource = "sandbox template"
	if len(spec.SandboxTemplates) == 0 {
		return nil, nil
	}
	listed, err := listSandboxTemplates(ctx, cfg.Conn, cfg.Tenant)
	if err != nil {
		return nil, err
	}
	var plan []Change
	for _, name := range slices.Sorted(maps.Keys(spec.SandboxTemplates)) {
		want, err := spec.SandboxTemplates[name].Body(name)
		if err != nil {
			return nil, err
		}
		budget, err := planSandboxBudget(name, listed[name], spec.SandboxTemplates[name])
		if err != nil {
			return nil, fmt.Errorf("%s %s: %w", resource, name, err)
		}
		diff := Diff{Create, resource, name, "", sandboxTemplateText(want)}
		if current, err := listed[name].Body(name); err == nil {
			if current.ID() == want.ID() && current.Warm == want.Warm {
				plan = append(plan, budget...)
				continue
			}
			diff.Action, diff.From = Update, sandboxTemplateText(current)
		}
		plan = append(plan, Change{Diff: diff, kind: kind.SetTemplate, body: want.Encode})
		plan = append(plan, budget...)
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		if spec.SandboxTemplates[name] == nil {
			plan = append(plan, Change{Diff: Diff{Extra, resource, name, listed[name].Image, ""}})
		}
	}
	return plan, nil
}

// planSandboxBudget returns the change of a template's budget, if it has one. current can be nil.
func planSandboxBudget(name string, current, wanted *sandboxspec.Template) ([]Change, error) {
	from, fromErr := cmp.Or(current, new(sandboxspec.Template)).BudgetBody(name)
	to, toErr := wanted.BudgetBody(name)
	if err := cmp.Or(fromErr, toErr); err != nil || *from == *to {
		return nil, err
	}
	text := func(b *kind.TemplateBudgetBody) string {
		return cmp.Or(strings.TrimPrefix(sandboxspec.BudgetText(b), ", "), "no budget")
	}
	diff := Diff{Update, "sandbox template budget", name, text(from), text(to)}
	return []Change{{Diff: diff, kind: kind.SetTemplateBudget, body: to.Encode}}, nil
}

// sandboxTemplateWarnings lists the templates whose disk does not fit in their memory.
func sandboxTemplateWarnings(spec *Manifest) (warnings []string) {
	for _, name := range slices.Sorted(maps.Keys(spec.SandboxTemplates)) {
		if body, err := spec.SandboxTemplates[name].Body(name); err == nil {
			if err := driver.CheckDisk(body.Resources); err != nil {
				warnings = append(warnings, fmt.Sprintf("sandbox template %s: %v", name, err))
			}
		}
	}
	return warnings
}

func sandboxTemplateText(b *kind.TemplateBody) string {
	r := b.Resources
	text := fmt.Sprintf("%s (%x), %s, warm %d, cpu %g, memory %s, processes %d, disk %s", b.Image, b.Digest[:6], b.Class, b.Warm,
		float64(r.CPU)/1000, sandboxspec.FormatSize(r.Memory), r.Processes, sandboxspec.FormatSize(r.Disk))
	if b.Writable {
		text += ", writable"
	}
	if b.Builder != "" {
		text += fmt.Sprintf(", built by %s with key %.6x", b.Builder, sha256.Sum256(b.BuilderKey))
	}
	if len(b.VerifierKey) > 0 {
		text += fmt.Sprintf(", verifier key %.6x", sha256.Sum256(b.VerifierKey))
	}
	return text
}

func (spec *Manifest) exportSandboxTemplates(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) (err error) {
	spec.SandboxTemplates, err = listSandboxTemplates(ctx, conn, tenant)
	if status.Code(err) == codes.PermissionDenied {
		spec.Unread = append(spec.Unread, "sandbox templates are omitted, because your role cannot read them")
		return nil
	}
	for _, t := range spec.SandboxTemplates {
		t.Budget, t.MaxBudget = numeral.Clarify(t.Budget), numeral.Clarify(t.MaxBudget)
	}
	return err
}
