package scim

import (
	"sync"

	protocol "github.com/elimity-com/scim"
	"github.com/elimity-com/scim/optional"
	"github.com/elimity-com/scim/schema"
)

const pageSize = 200

// Entra ID sends "False" for false. The library has only this global setting for it.
var allowStringValues = sync.OnceFunc(func() { schema.SetAllowStringValues(true) })

func stringAttribute(p schema.StringParams) schema.CoreAttribute {
	return schema.SimpleCoreAttribute(schema.SimpleStringParams(p))
}

// The schemas have the attributes that are stored, besides externalId.
var (
	userSchema = schema.Schema{ID: schema.UserSchema, Name: optional.NewString("User"), Attributes: schema.Attributes{
		stringAttribute(schema.StringParams{Name: "userName", Required: true, Uniqueness: schema.AttributeUniquenessServer()}),
		stringAttribute(schema.StringParams{Name: "displayName"}),
		schema.SimpleCoreAttribute(schema.SimpleBooleanParams(schema.BooleanParams{Name: "active"})),
	}}
	groupSchema = schema.Schema{ID: schema.GroupSchema, Name: optional.NewString("Group"), Attributes: schema.Attributes{
		stringAttribute(schema.StringParams{Name: "displayName", Required: true, Uniqueness: schema.AttributeUniquenessServer()}),
		schema.ComplexCoreAttribute(schema.ComplexParams{Name: "members", MultiValued: true, SubAttributes: []schema.SimpleParams{
			schema.SimpleStringParams(schema.StringParams{Name: "value"}),
			schema.SimpleReferenceParams(schema.ReferenceParams{Name: "$ref", ReferenceTypes: []schema.AttributeReferenceType{"User"}}),
		}}),
	}}
)

func rfc(number string) optional.String {
	return optional.NewString("https://www.rfc-editor.org/info/rfc" + number)
}

func describe(t *tenant) *protocol.ServerArgs {
	allowStringValues()
	return &protocol.ServerArgs{
		ServiceProviderConfig: &protocol.ServiceProviderConfig{
			MaxResults: pageSize, SupportFiltering: true, SupportPatch: true,
			DocumentationURI: rfc("7644"), // the library would send an empty URI, which is invalid
			AuthenticationSchemes: []protocol.AuthenticationScheme{{
				Type: protocol.AuthenticationTypeOauthBearerToken, Name: "Bearer token", Description: "The token in scim_token_file", Primary: true,
				SpecURI: rfc("6750"), DocumentationURI: rfc("6750"),
			}},
		},
		ResourceTypes: []protocol.ResourceType{
			{ID: optional.NewString("User"), Name: "User", Endpoint: "/Users", Schema: userSchema, Handler: users{t}},
			{ID: optional.NewString("Group"), Name: "Group", Endpoint: "/Groups", Schema: groupSchema, Handler: groups{t}},
		},
	}
}
