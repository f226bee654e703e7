//go:build !js

package modelcall

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"google.golang.org/grpc"

	"github.com/creto-systems/creto/nhi"
)

// SummarizeUnresolved counts the unresolved calls by deployment and by the provider's HTTP error
// status. It returns one line for each group, sorted.
func SummarizeUnresolved(ctx context.Context, conn grpc.ClientConnInterface, tenant nhi.ID) ([]string, error) {
	counts := map[string]int{}
	for c, err := range ListOpen(ctx, conn, tenant, Filter{Unresolved: true}) {
		if err != nil {
			return nil, err
		}
		status := "no error status"
		if m := statusReason.FindStringSubmatch(c.GetReason()); m != nil {
			status = "status " + m[1]
		}
		counts[fmt.Sprintf("deployment %q, %s", c.GetDeployment(), status)]++
	}
	lines := slices.Sorted(maps.Keys(counts))
	for i, group := range lines {
		lines[i] = fmt.Sprintf("%s: %d", group, counts[group])
	}
	return lines, nil
}
