# What openapi.swagger.json says of the API as a whole. Its paths are in rest.yaml, its words in the .proto files.
openapiOptions:
  file:
    - file: creto/v1/cluster.proto # the first of all, which stands for them
      option:
        info:
          title: Creto
          version: v1
          description: >-
            In paths and query strings, write IDs as the CLI prints them (26 letters and digits, or
            64 hexadecimal digits). In bodies, bytes fields are base64. The tenant "-" means the
            tenant of the caller's agent or service token. 64-bit integers are strings. Request
            bodies are limited to 4 MiB.
        produces:
          - application/json
          - application/problem+json
        responses:
          default:
            description: >-
              An error, as application/problem+json with title, status, detail, a machine-readable
              kind, and an optional hint and retry_after_ms.
        securityDefinitions:
          security:
            token:
              type: TYPE_API_KEY
              name: Authorization
              in: IN_HEADER
              description: '"Bearer " and a token: creto token create'
        security:
          - securityRequirement:
              token: {}
