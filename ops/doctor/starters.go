package doctor

import (
	"context"
	"fmt"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/internal/paging"
	"github.com/creto-systems/creto/nhi"
	cretov1 "github.com/creto-systems/creto/proto/creto/v1"
)

// SurveyWorkloads returns a tenant's workloads.
func SurveyWorkloads(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) ([]*cretov1.WorkloadBinding, error) {
	list, req := cretov1.NewWorkloadServiceClient(conn).ListWorkloadBindings, &cretov1.ListWorkloadBindingsRequest{Tenant: tenant[:]}
	return paging.All(ctx, list, req, (*cretov1.ListWorkloadBindingsResponse).GetBindings)
}

// CheckStarters warns about each workload with a CI job whose starter matches no person.
func (r *Report) CheckStarters(workloads []*cretov1.WorkloadBinding, err error) {
	c := r.check("starters", "", Node{})
	if err != nil {
		c.notChecked("cannot read the workloads", err)
	}
	for _, w := range workloads {
		if index := w.GetUnidentifiedJobIndex(); index != 0 {
			fix := fmt.Sprintf("`creto event get %d --addenda` shows the CI user; have them sign in, or map them under `starters` in the set-up file or with `creto workload starters`", index)
			c.warn(fix, "starter not identified for a job of the workload %s, so its requests are refused if it requires a starter, and otherwise that person can approve them", w.GetName())
		}
	}
}
