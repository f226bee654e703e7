# The parts of the HTTP API that the .proto files do not describe. `make generate` merges this file
# with the converted Swagger 2 document to produce openapi3.json. Objects merge and arrays append.
tags:
  - {name: CloudEvents, description: Usage ingestion in CloudEvents format.}
  - {name: OpenMeter, description: Routes for OpenMeter clients.}
  - {name: Lago, description: Routes for Lago clients.}
  - {name: Webhooks, description: Routes that other services call.}
  - {name: OpenAPI, description: Descriptions of this API.}

paths:
  /v1/trust: {get: {security: []}}
  /v1/spine/heads: {get: {security: [{}, {token: []}]}}
  /v1/spine/consistency: {get: {security: [{}, {token: []}]}}

  /v1/openapi.json:
    get:
      operationId: OpenAPI_GetV2
      tags: [OpenAPI]
      summary: Returns the Swagger 2 description of the routes that map to gRPC methods.
      security: []
      responses: &document
        "200":
          description: The document.
          content: {application/json: {schema: {type: object}}}
  /v1/openapi3.json:
    get:
      operationId: OpenAPI_GetV3
      tags: [OpenAPI]
      summary: Returns this document.
      security: []
      responses: *document

  /v1/tenants/{tenant}/usage:
    post:
      parameters:
        - name: receipts
          in: query
          description: Set to false to omit the signed receipts.
          schema: {type: boolean, default: true}
      responses:
        default: {$ref: "#/components/responses/RecordError"}

  /v1/tenants/{tenant}/watch:
    get:
      security: [{token: []}, {queryToken: []}]
      parameters:
        - name: Last-Event-ID
          in: header
          description: For server-sent events, resume after this log index. Overrides from_index.
          schema: {type: string}
      responses:
        "200":
          content:
            text/event-stream:
              schema:
                type: string
                description: >-
                  Server-sent events, if the Accept header requests them. Each event's id is a log
                  index and its data is a v1WatchResponse. A failed stream ends with an event named
                  "end" whose data is a Problem.

  /v1/events:
    post:
      operationId: CloudEvents_Record
      tags: [CloudEvents]
      summary: Records usage that has already happened. Quotas count it but do not refuse it.
      requestBody: {$ref: "#/components/requestBodies/CloudEvents"}
      responses:
        "200":
          description: Every event was accepted, now or earlier.
          content: {application/json: {schema: {$ref: "#/components/schemas/CloudEventResults"}}}
        default:
          description: An error. If results is present, the events that it shows as accepted count.
          headers: &retry
            Retry-After: {description: Seconds to wait before retrying., schema: {type: integer}}
          content:
            application/problem+json:
              schema:
                allOf:
                  - $ref: "#/components/schemas/Problem"
                  - $ref: "#/components/schemas/CloudEventResults"

  /openmeter/api/v1/events:
    post:
      operationId: OpenMeter_Record
      tags: [OpenMeter]
      summary: Records usage. Reusing an event ID with different content returns 409.
      requestBody: {$ref: "#/components/requestBodies/CloudEvents"}
      responses:
        "204": {description: "Every event was accepted, now or earlier."}
        default: {$ref: "#/components/responses/Error"}

  /openmeter/api/v1/meters/{meter}/query:
    parameters:
      - {name: meter, in: path, required: true, schema: {type: string}}
    get:
      operationId: OpenMeter_Query
      tags: [OpenMeter]
      summary: Aggregates a meter. The OpenMeterQuery schema describes the parameters.
      security: [{tenantToken: []}]
      parameters:
        - {name: from, in: query, schema: &time {type: string, format: date-time}}
        - {name: to, in: query, schema: *time}
        - {name: windowSize, in: query, schema: &window {type: string, enum: [MINUTE, HOUR, DAY, MONTH]}}
        - {name: windowTimeZone, in: query, schema: {type: string, default: UTC}}
        - {name: subject, in: query, schema: &strings {type: array, items: {type: string}}}
        - {name: filterCustomerId, in: query, schema: *strings}
        - {name: groupBy, in: query, schema: *strings}
        - name: filterGroupBy
          in: query
          style: deepObject
          explode: true
          schema: {type: object, additionalProperties: {type: string}}
        - name: advancedMeterGroupByFilters
          in: query
          content: {application/json: {schema: {$ref: "#/components/schemas/OpenMeterFilters"}}}
      responses: &rows
        "200":
          description: The rows as JSON, or as CSV if the Accept header starts with text/csv.
          content:
            application/json: {schema: {$ref: "#/components/schemas/OpenMeterRows"}}
            text/csv: {schema: {type: string}}
        default: {$ref: "#/components/responses/Error"}
    post:
      operationId: OpenMeter_QueryWithBody
      tags: [OpenMeter]
      summary: Aggregates a meter.
      security: [{tenantToken: []}]
      requestBody:
        required: true
        content: {application/json: {schema: {$ref: "#/components/schemas/OpenMeterQuery"}}}
      responses: *rows

  /lago/api/v1/events:
    post:
      operationId: Lago_Record
      tags: [Lago]
      summary: Records one usage event.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [event]
              properties: {event: {$ref: "#/components/schemas/LagoEvent"}}
      responses:
        "200":
          description: The event was accepted.
          content:
            application/json:
              schema:
                type: object
                required: [event]
                properties: {event: {$ref: "#/components/schemas/LagoRecordedEvent"}}
        default: {$ref: "#/components/responses/LagoError"}

  /lago/api/v1/events/batch:
    post:
      operationId: Lago_RecordBatch
      tags: [Lago]
      summary: Records a batch of usage events.
      description: >-
        A malformed event rejects the whole batch. A duplicate returns 422 with
        value_already_exist, but the other events are recorded.
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required: [events]
              properties:
                events:
                  type: array
                  minItems: 1
                  maxItems: 100
                  items: {$ref: "#/components/schemas/LagoEvent"}
      responses:
        "200":
          description: Every event was accepted.
          content:
            application/json:
              schema:
                type: object
                required: [events]
                properties:
                  events: {type: array, items: {$ref: "#/components/schemas/LagoRecordedEvent"}}
        default: {$ref: "#/components/responses/LagoError"}

  /hooks/stripe/{tenant}:
    post:
      operationId: Webhooks_Stripe
      tags: [Webhooks]
      summary: Receives a Stripe event. The signature authenticates the request.
      security: []
      parameters:
        - {name: tenant, in: path, required: true, schema: {type: string}}
        - {name: Stripe-Signature, in: header, required: true, schema: {type: string}}
      requestBody:
        required: true
        content: {application/json: {schema: {type: object}}}
      responses:
        "200": {description: "The event was recorded, or its type is ignored."}
        "400":
          description: The signature is invalid, or the body is too large or incomplete.
          content: &text {text/plain: {schema: {type: string}}}
        "404": {description: The node has no webhook secret for this tenant., content: *text}
        "503": {description: The event was not recorded. Retry later., content: *text}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token from `creto token create`.
    tenantToken:
      type: http
      scheme: bearer
      description: A tenant ID and a read token, as `TENANT:TOKEN`.
    queryToken:
      type: apiKey
      in: query
      name: access_token
      description: For server-sent events only. URLs are often logged, so use a short-lived token.

  requestBodies:
    CloudEvents:
      required: true
      content:
        application/cloudevents+json: {schema: {$ref: "#/components/schemas/CloudEvent"}}
        application/cloudevents-batch+json: {schema: {$ref: "#/components/schemas/CloudEventBatch"}}
        application/json:
          schema:
            oneOf:
              - $ref: "#/components/schemas/CloudEvent"
              - $ref: "#/components/schemas/CloudEventBatch"

  responses:
    Error:
      description: An error.
      headers: *retry
      content: {application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}}
    RecordError:
      description: An error. If results is present, the items that it shows as accepted count.
      headers: *retry
      content:
        application/problem+json:
          schema:
            allOf:
              - $ref: "#/components/schemas/Problem"
              - $ref: "#/components/schemas/v1SubmitResponse"
    StreamError:
      description: >-
        The stream failed before its first message. Check the content type: the body is either a
        Problem or a single stream line with an error.
      headers: *retry
      content:
        application/problem+json: {schema: {$ref: "#/components/schemas/Problem"}}
        application/json:
          schema:
            type: object
            required: [error]
            properties: {error: {$ref: "#/components/schemas/StreamStatus"}}
    LagoError:
      description: An error in Lago's format.
      content: {application/json: {schema: {$ref: "#/components/schemas/LagoError"}}}

  schemas:
    v1Usage:
      properties:
        account:
          format: id
          description: >-
            Account to charge, as printed by the CLI or in base64. Optional if the token is bound
            to an account.
    Problem:
      type: object
      description: Problem details (RFC 9457).
      required: [type, title, status]
      properties:
        type: {type: string}
        title: {type: string}
        status: {type: integer, description: HTTP status code.}
        detail: {type: string}
        kind: {type: string, description: "Machine-readable error kind, such as not_found."}
        hint: {type: string, description: How to fix the error.}
        retry_after_ms: {type: integer, format: int64}
    StreamStatus:
      type: object
      description: The error that ended a stream, as a google.rpc.Status.
      required: [code, message]
      properties:
        code: {type: integer, description: gRPC status code.}
        message: {type: string}
        details:
          type: array
          items:
            type: object
            description: A google.rpc.ErrorInfo or google.rpc.RetryInfo.
            required: ["@type"]
            properties:
              "@type": {type: string}
              reason: {type: string, description: "Error kind, as in Problem."}
              domain: {type: string}
              metadata:
                type: object
                description: The hint entry, if present, says how to fix the error.
                additionalProperties: {type: string}
              retry_delay: {type: string, example: 0.250s}

    CloudEvent:
      type: object
      required: [specversion, id, source, type]
      properties:
        specversion: {type: string, enum: ["1.0"]}
        id: {type: string, minLength: 1, description: "Idempotency key, together with source."}
        source: {type: string, minLength: 1}
        type: {type: string, minLength: 1, description: A meter's name or event kind.}
        subject: {type: string, description: An account ID or a customer's external ID.}
        time: *time
        data: &properties
          type: object
          description: The amount (value, or the meter's property) and dimensions.
          additionalProperties: true
    CloudEventBatch:
      type: array
      minItems: 1
      maxItems: 1000
      items: {$ref: "#/components/schemas/CloudEvent"}
    CloudEventResults:
      type: object
      properties:
        results:
          type: array
          description: One result per event, in request order.
          items: {$ref: "#/components/schemas/CloudEventResult"}
    CloudEventResult:
      type: object
      required: [state, outcome, index, time_ns]
      properties:
        state: {type: string, enum: [sequenced, duplicate, conflict, invalid, stale]}
        outcome: {type: string, example: accepted}
        index: {type: string, format: uint64}
        time_ns: {type: string, format: int64}
        reason: {type: string}
        hint: {type: string}

    OpenMeterQuery:
      type: object
      properties:
        from: *time
        to: *time
        windowSize: *window
        windowTimeZone: {type: string, default: UTC, description: IANA time zone.}
        subject: {<<: *strings, maxItems: 100, description: Account IDs or external customer IDs.}
        filterCustomerId: {<<: *strings, maxItems: 100, description: Cannot be combined with subject.}
        groupBy: {<<: *strings, description: Dimensions. Grouping by subject requires a subject list.}
        filterGroupBy: {type: object, additionalProperties: *strings}
        advancedMeterGroupByFilters: {$ref: "#/components/schemas/OpenMeterFilters"}
    OpenMeterFilters:
      type: object
      description: Filters by dimension. Each has either $eq or $in.
      additionalProperties:
        type: object
        properties: {$eq: {type: string}, $in: *strings}
    OpenMeterRows:
      type: object
      required: [data]
      properties:
        from: *time
        to: *time
        windowSize: *window
        data: {type: array, items: {$ref: "#/components/schemas/OpenMeterRow"}}
    OpenMeterRow:
      type: object
      required: [value, windowStart, windowEnd, subject, groupBy]
      properties:
        value: {type: number}
        windowStart: *time
        windowEnd: *time
        subject: {type: string, nullable: true}
        groupBy: {type: object, additionalProperties: {type: string}}

    LagoEvent:
      type: object
      required: [transaction_id, external_subscription_id, code]
      properties:
        transaction_id: {type: string, description: Idempotency key within the subscription.}
        external_subscription_id: {type: string, description: A subscription's external ID or an account ID.}
        code: {type: string, description: A meter's name or event kind.}
        timestamp:
          description: Unix seconds, with optional decimals. Defaults to now.
          anyOf: &decimal [{type: string, nullable: true}, {type: number}]
        precise_total_amount_cents: {anyOf: *decimal}
        properties: *properties
    LagoRecordedEvent:
      type: object
      required: [lago_id, transaction_id, external_subscription_id, code, timestamp, created_at]
      properties:
        lago_id: {type: string, description: Derived from the leaf hash.}
        transaction_id: {type: string}
        lago_customer_id: {type: string, nullable: true}
        lago_subscription_id: {type: string, nullable: true}
        external_subscription_id: {type: string}
        code: {type: string}
        timestamp: *time
        precise_total_amount_cents: {anyOf: *decimal}
        properties: *properties
        created_at: *time
    LagoError:
      type: object
      required: [status, error]
      properties:
        status: {type: integer}
        error: {type: string}
        code: {type: string}
        error_details:
          type: object
          description: Error codes by field. In a batch, they are grouped by the event's position.
          additionalProperties: true
