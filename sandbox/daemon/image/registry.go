package image

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/google/go-containerregistry/pkg/authn"
	"github.com/google/go-containerregistry/pkg/name"
	v1 "github.com/google/go-containerregistry/pkg/v1"
	"github.com/google/go-containerregistry/pkg/v1/remote"
	"github.com/google/go-containerregistry/pkg/v1/remote/transport"

	"github.com/creto-systems/creto/internal/outproxy"
)

// repository is a source in a registry.
type repository struct {
	name   name.Repository
	puller *remote.Puller
}

func openRepository(repo name.Repository, through http.RoundTripper) (*repository, error) {
	puller, err := remote.NewPuller(remote.WithAuthFromKeychain(authn.DefaultKeychain), remote.WithTransport(through))
	return &repository{repo, puller}, err
}

func (r *repository) Close() {}

func resolveRemote(ctx context.Context, ref name.Reference) (v1.Hash, error) {
	if d, ok := ref.(name.Digest); ok {
		return v1.NewHash(d.DigestStr())
	}
	r, err := openRepository(ref.Context(), outproxy.Default())
	if err != nil {
		return v1.Hash{}, err
	}
	d, err := r.puller.Get(ctx, ref)
	if err != nil {
		return v1.Hash{}, r.explain(ref.Identifier(), err)
	}
	return d.Digest, nil
}

func (r *repository) explain(object string, err error) error {
	if e, ok := errors.AsType[*transport.Error](err); ok {
		switch e.StatusCode {
		case http.StatusNotFound:
			return fmt.Errorf("%s %w in %s", object, ErrNotFound, r.name)
		case http.StatusUnauthorized, http.StatusForbidden:
			return fmt.Errorf("access to %s is denied; check the name, or run `docker login %s`", r.name, r.name.RegistryStr())
		}
	}
	return err
}

func (r *repository) manifest(ctx context.Context, h v1.Hash) (io.ReadCloser, error) {
	d, err := r.puller.Get(ctx, r.name.Digest(h.String()))
	if err != nil {
		return nil, r.explain(h.String(), err)
	}
	return io.NopCloser(bytes.NewReader(d.Manifest)), nil
}

// blob reads only from the repository, never from the URLs that a foreign layer lists.
func (r *repository) blob(ctx context.Context, h v1.Hash) (io.ReadCloser, error) {
	layer, err := r.puller.Layer(ctx, r.name.Digest(h.String()))
	if err != nil {
		return nil, r.explain(h.String(), err)
	}
	body, err := layer.Compressed()
	return body, r.explain(h.String(), err)
}

// attestations looks at cosign's tag and at the image's referrers.
func (r *repository) attestations(ctx context.Context, h v1.Hash) ([][]byte, error) {
	var manifests []v1.Descriptor
	tag := r.name.Tag("sha256-" + h.Hex + ".att")
	if d, err := r.puller.Get(ctx, tag); err == nil {
		manifests = append(manifests, d.Descriptor)
	} else if err = r.explain(tag.TagStr(), err); !errors.Is(err, ErrNotFound) {
		return nil, err
	}
	referrers, err := remote.Referrers(r.name.Digest(h.String()), remote.Reuse(r.puller), remote.WithContext(ctx))
	if err != nil {
		return nil, r.explain("referrers", err)
	}
	index, err := referrers.IndexManifest()
	if err != nil {
		return nil, corrupt("referrers: %w", err)
	}
	return attachedEnvelopes(ctx, r, append(manifests, index.Manifests...))
}
