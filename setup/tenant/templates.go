package tenant

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/creto-systems/creto/ledger/adminkinds"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
	"github.com/creto-systems/creto/sandbox/daemon/image"
	"github.com/creto-systems/creto/sandbox/kind"
	"github.com/creto-systems/creto/sandbox/sandboxspec"
)

const templateItem = "sandbox template "

func describeTemplate(b *kind.TemplateBody, budget *kind.TemplateBudgetBody) string {
	return describeVersion(b) + sandboxspec.BudgetText(budget)
}

func describeVersion(b *kind.TemplateBody) string {
	id := b.ID()
	return fmt.Sprintf("version %x, warm %d", id[:6], b.Warm)
}

// templatePlanner plans the sandbox templates.
type templatePlanner struct {
	*session
	*merger
}

// readTemplate returns the item of a template, and the cluster's pool for it, which can be nil.
func (t *templatePlanner) readTemplate(ctx context.Context, name string) (item *planItem, pool *cretov1.SandboxPool, err error) {
	item = &planItem{name: templateItem + name, key: "sandboxes.templates." + name}
	item.read = func(ctx context.Context) (string, error) {
		r, err := cretov1.NewSandboxSessionServiceClient(t.conn).ListSandboxTemplates(ctx, &cretov1.ListSandboxTemplatesRequest{Tenant: t.id[:]})
		i := slices.IndexFunc(r.GetPools(), func(p *cretov1.SandboxPool) bool { return p.GetTemplate().GetName() == name })
		if i < 0 {
			return "", err
		}
		pool = r.GetPools()[i]
		template := sandboxspec.FromAPI(pool.GetTemplate())
		body, err := template.Body(name)
		if err != nil {
			return "", err
		}
		budget, err := template.BudgetBody(name)
		return describeTemplate(body, budget), err
	}
	err = item.refresh(ctx)
	return item, pool, err
}

// planRemovedTemplates comes before the policy and planTemplates after it, so that no template
// exists without the rule that limits it to its teams.
func (t *templatePlanner) planRemovedTemplates(ctx context.Context) (items []*planItem, _ error) {
	for _, name := range t.removedItems(templateItem, slices.Sorted(maps.Keys(t.File.Sandboxes.Templates))) {
		item, pool, err := t.readTemplate(ctx, name)
		if err != nil {
			return nil, err
		}
		if pool != nil {
			item.exempt = adminkinds.Always
			item.add(func(ctx context.Context) error {
				return t.submit(ctx, kind.RemoveTemplate, &kind.RemoveTemplateBody{Name: name})
			}, "remove the %s", item.name)
		}
		items = append(items, item)
	}
	return items, nil
}

func (t *templatePlanner) planTemplates(ctx context.Context) (items []*planItem, _ error) {
	for _, name := range slices.Sorted(maps.Keys(t.File.Sandboxes.Templates)) {
		item, pool, err := t.readTemplate(ctx, name)
		if err != nil {
			return nil, err
		}
		file := t.File.Sandboxes.Templates[name]
		budget, err := file.BudgetBody(name)
		if err != nil {
			return nil, t.File.ErrorAt(item.key, "%v", err)
		}
		reference, digest, err := image.Resolve(ctx, file.Image)
		if err != nil {
			err = t.File.ErrorAt(item.key+".image", "%v; an image with @sha256:DIGEST needs no lookup", err)
			if !strings.HasPrefix(t.state.Applied[item.name].File, file.Image+" ") {
				return nil, err
			}
			t.blocked = append(t.blocked, err) // a registry that is down must not block other changes
			continue
		}
		body, err := file.Body(name, reference, digest)
		if err != nil {
			return nil, t.File.ErrorAt(item.key, "%v", err)
		}
		item.file = file.Image + " " + describeTemplate(body, budget)
		if item.cluster != describeTemplate(body, budget) {
			item.expected = new(describeTemplate(body, budget))
			setBudget := budget.Initial() != "" || pool.GetTemplate().GetBudget() != nil
			onlyBudget := t.gate.twoAdmins && strings.HasPrefix(item.cluster+",", describeVersion(body)+",")
			if onlyBudget {
				item.exempt = adminkinds.Always
			}
			item.add(func(ctx context.Context) error {
				if !onlyBudget {
					if err := t.submit(ctx, kind.SetTemplate, body); err != nil || !setBudget {
						return err
					}
				}
				return t.submit(ctx, kind.SetTemplateBudget, budget)
			}, "set the %s: %s (%x), memory %s%s", item.name, reference, digest[:6], sandboxspec.FormatSize(body.Resources.Memory), sandboxspec.BudgetText(budget))
		} else if problems := pool.GetProblems(); len(problems) > 0 {
			t.blocked = append(t.blocked, t.File.ErrorAt(item.key, "a host cannot serve this template: %q", problems[0]))
		}
		items = append(items, item)
	}
	return items, nil
}
