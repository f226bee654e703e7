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
  /v1/tenants/{tenant}/accounts/{account}/quotas:
    get: &accountName
      description: The account can also be a name, or a path of names such as support/refunds.
  /v1/tenants/{tenant}/accounts/{account}/budgets:
    get: *accountName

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
        default: &eventsError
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
        default: *eventsError
    get:
      operationId: OpenMeter_ListEvents
      tags: [OpenMeter]
      summary: Lists the newest matching events among at most 2,000 log entries.
      security: &reads [{tenantToken: []}]
      parameters:
        - {name: ingestedAtFrom, in: query, schema: &time {type: string, format: date-time}}
        - {name: ingestedAtTo, in: query, schema: *time}
        - {name: from, in: query, schema: *time}
        - {name: to, in: query, schema: *time}
        - {name: id, in: query, description: Part of an event ID., schema: &string {type: string}}
        - {name: subject, in: query, schema: *string}
        - {name: customerId, in: query, schema: &strings {type: array, items: {type: string}}}
        - {name: limit, in: query, schema: {type: integer, minimum: 1, maximum: 100, default: 100}}
      responses:
        "200":
          description: The events, newest first.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/OpenMeterEvent"}}}}
        default: &error {$ref: "#/components/responses/Error"}

  /openmeter/api/v1/meters:
    get:
      operationId: OpenMeter_ListMeters
      tags: [OpenMeter]
      summary: Lists the meters that the tenant has defined.
      security: *reads
      parameters:
        - &page {name: page, in: query, schema: {type: integer, minimum: 1, default: 1}}
        - {name: pageSize, in: query, schema: &pageSize {type: integer, minimum: 1, maximum: 1000, default: 100}}
        - {name: order, in: query, schema: {type: string, enum: [ASC, DESC]}}
        - {name: orderBy, in: query, schema: {type: string, enum: [key, name]}}
      responses:
        "200":
          description: One page of meters.
          content: {application/json: {schema: {type: array, items: {$ref: "#/components/schemas/OpenMeterMeter"}}}}
        default: *error

  /openmeter/api/v1/meters/{meter}:
    get:
      operationId: OpenMeter_GetMeter
      tags: [OpenMeter]
      summary: Returns a defined or standard meter.
      security: *reads
      parameters: [{name: meter, in: path, required: true, schema: *string}]
      responses:
        "200":
          description: The meter.
          content: {application/json: {schema: {$ref: "#/components/schemas/OpenMeterMeter"}}}
        default: *error

  /openmeter/api/v1/subjects/{subject}/entitlements/{feature}/value:
    get: &entitlement
      operationId: OpenMeter_GetSubjectEntitlement
      tags: [OpenMeter]
      summary: Returns the state of the quotas on a meter.
      security: *reads
      parameters:
        - &subject
          name: subject
          in: path
          required: true
          description: A customer's external ID, a customer ID or an account ID.
          schema: *string
        - {name: feature, in: path, required: true, description: A meter's name., schema: *string}
        - {name: time, in: query, description: Must be within a minute of now., schema: *time}
      responses:
        "200":
          description: The current value.
          content: {application/json: {schema: {$ref: "#/components/schemas/OpenMeterEntitlement"}}}
        default: *error
  /openmeter/api/v1/customers/{subject}/entitlements/{feature}/value:
    get: {<<: *entitlement, operationId: OpenMeter_GetCustomerEntitlement}
  /openmeter/api/v2/customers/{subject}/entitlements/{feature}/value:
    get: {<<: *entitlement, operationId: OpenMeter_GetCustomerEntitlementV2}

  /openmeter/api/v1/customers/{subject}/access:
    get:
      operationId: OpenMeter_GetCustomerAccess
      tags: [OpenMeter]
      summary: Returns the state of all of a customer's quotas.
      security: *reads
      parameters: [*subject]
      responses:
        "200":
          description: The current values by meter.
          content:
            application/json:
              schema:
                type: object
                required: [entitlements]
                properties:
                  entitlements:
                    type: object
                    additionalProperties: {$ref: "#/components/schemas/OpenMeterEntitlement"}
        default: *error

  /openmeter/api/v1/meters/{meter}/query:
    parameters:
      - {name: meter, in: path, required: true, schema: {type: string}}
    get:
      operationId: OpenMeter_Query
      tags: [OpenMeter]
      summary: Aggregates a meter. The OpenMeterQuery schema describes the parameters.
      security: [{tenantToken: []}]
      parameters:
        - {name: from, in: query, schema: *time}
        - {name: to, in: query, schema: *time}
        - {name: windowSize, in: query, schema: &window {type: string, enum: [MINUTE, HOUR, DAY, MONTH]}}
        - {name: windowTimeZone, in: query, schema: {type: string, default: UTC}}
        - {name: subject, in: query, schema: *strings}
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

  /lago/api/v1/events/{transaction_id}:
    get:
      operationId: Lago_GetEvent
      tags: [Lago]
      summary: Returns an event, if it is among the newest 2,000 log entries.
      security: *reads
      parameters: [{name: transaction_id, in: path, required: true, schema: *string}]
      responses:
        "200":
          description: The newest event with this transaction ID.
          content:
            application/json:
              schema:
                type: object
                required: [event]
                properties: {event: {$ref: "#/components/schemas/LagoRecordedEvent"}}
        default: &lagoError {$ref: "#/components/responses/LagoError"}

  /lago/api/v1/customers/{external_customer_id}/current_usage:
    get:
      operationId: Lago_GetCurrentUsage
      tags: [Lago]
      summary: Returns the usage charges of the customer's invoice preview for the current month.
      security: *reads
      parameters:
        - {name: external_customer_id, in: path, required: true, schema: *string}
        - {name: external_subscription_id, in: query, required: true, schema: *string}
      responses:
        "200":
          description: The charges, without fees, wallets or taxes.
          content:
            application/json:
              schema:
                type: object
                required: [customer_usage]
                properties: {customer_usage: {$ref: "#/components/schemas/LagoUsage"}}
        default: *lagoError

  /lago/api/v1/billable_metrics:
    get:
      operationId: Lago_ListMetrics
      tags: [Lago]
      summary: Lists the meters that the tenant has defined.
      security: *reads
      parameters: [*page, {name: per_page, in: query, schema: *pageSize}]
      responses:
        "200":
          description: One page of meters.
          content:
            application/json:
              schema:
                type: object
                required: [billable_metrics, meta]
                properties:
                  billable_metrics: {type: array, items: {$ref: "#/components/schemas/LagoMetric"}}
                  meta:
                    type: object
                    properties:
                      current_page: {type: integer}
                      next_page: {type: integer, nullable: true}
                      prev_page: {type: integer, nullable: true}
                      total_pages: {type: integer}
                      total_count: {type: integer}
        default: *lagoError

  /lago/api/v1/billable_metrics/{code}:
    get:
      operationId: Lago_GetMetric
      tags: [Lago]
      summary: Returns a defined or standard meter.
      security: *reads
      parameters: [{name: code, in: path, required: true, schema: *string}]
      responses:
        "200":
          description: The meter.
          content:
            application/json:
              schema:
                type: object
                required: [billable_metric]
                properties: {billable_metric: {$ref: "#/components/schemas/LagoMetric"}}
        default: *lagoError

  /lago/api/v1/customers:
    post:
      operationId: Lago_SetCustomer
      tags: [Lago]
      summary: Creates or changes one of the workload's customers.
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [customer], properties: {customer: &lagoObject {type: object, description: "As in Lago's API."}}}}}}
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [customer], properties: {customer: *lagoObject}}}}}
        default: *lagoError
    get:
      operationId: Lago_ListCustomers
      tags: [Lago]
      summary: Lists the workload's customers.
      parameters: [*page, {name: per_page, in: query, schema: *pageSize}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [customers], properties: {customers: {type: array, items: *lagoObject}}}}}}
        default: *lagoError

  /lago/api/v1/customers/{external_customer_id}:
    get:
      operationId: Lago_GetCustomer
      tags: [Lago]
      summary: Returns a customer.
      parameters: [{name: external_customer_id, in: path, required: true, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [customer], properties: {customer: *lagoObject}}}}}
        default: *lagoError

  /lago/api/v1/subscriptions:
    post:
      operationId: Lago_Subscribe
      tags: [Lago]
      summary: Creates a subscription, or changes its plan.
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
        default: *lagoError
    get:
      operationId: Lago_ListSubscriptions
      tags: [Lago]
      summary: Lists subscriptions.
      parameters: [*page, {name: per_page, in: query, schema: *pageSize}, {name: external_customer_id, in: query, schema: *string}, {name: plan_code, in: query, schema: *string}, {name: "status[]", in: query, schema: {type: array, items: *string}}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [subscriptions], properties: {subscriptions: {type: array, items: *lagoObject}}}}}}
        default: *lagoError

  /lago/api/v1/subscriptions/{external_id}:
    get:
      operationId: Lago_GetSubscription
      tags: [Lago]
      summary: Returns a subscription.
      parameters: [{name: external_id, in: path, required: true, schema: *string}, {name: status, in: query, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
        default: *lagoError
    put:
      operationId: Lago_UpdateSubscription
      tags: [Lago]
      summary: Changes a subscription's name or end.
      parameters: [{name: external_id, in: path, required: true, schema: *string}]
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
        default: *lagoError
    delete:
      operationId: Lago_TerminateSubscription
      tags: [Lago]
      summary: Ends a subscription now.
      parameters: [{name: external_id, in: path, required: true, schema: *string}, {name: status, in: query, schema: *string}, {name: on_termination_credit_note, in: query, schema: *string}, {name: on_termination_invoice, in: query, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [subscription], properties: {subscription: *lagoObject}}}}}
        default: *lagoError

  /lago/api/v1/wallets:
    post:
      operationId: Lago_CreateWallet
      tags: [Lago]
      summary: Creates a wallet.
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [wallet], properties: {wallet: *lagoObject}}}}}
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet], properties: {wallet: *lagoObject}}}}}
        default: *lagoError
    get:
      operationId: Lago_ListWallets
      tags: [Lago]
      summary: Lists a customer's wallets.
      parameters: [*page, {name: per_page, in: query, schema: *pageSize}, {name: external_customer_id, in: query, required: true, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallets], properties: {wallets: {type: array, items: *lagoObject}}}}}}
        default: *lagoError

  /lago/api/v1/wallets/{lago_id}:
    get:
      operationId: Lago_GetWallet
      tags: [Lago]
      summary: Returns a wallet.
      parameters: [{name: lago_id, in: path, required: true, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet], properties: {wallet: *lagoObject}}}}}
        default: *lagoError
    delete:
      operationId: Lago_TerminateWallet
      tags: [Lago]
      summary: Ends a wallet now.
      parameters: [{name: lago_id, in: path, required: true, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet], properties: {wallet: *lagoObject}}}}}
        default: *lagoError

  /lago/api/v1/wallets/{lago_id}/wallet_transactions:
    get:
      operationId: Lago_ListWalletTransactions
      tags: [Lago]
      summary: Lists the changes of a wallet's balance.
      parameters: [{name: lago_id, in: path, required: true, schema: *string}, *page, {name: per_page, in: query, schema: *pageSize}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet_transactions], properties: {wallet_transactions: {type: array, items: *lagoObject}}}}}}
        default: *lagoError

  /lago/api/v1/wallet_transactions:
    post:
      operationId: Lago_TopUpWallet
      tags: [Lago]
      summary: Adds credit to a wallet.
      parameters: [{name: Idempotency-Key, in: header, schema: *string}]
      requestBody: {required: true, content: {application/json: {schema: {type: object, required: [wallet_transaction], properties: {wallet_transaction: *lagoObject}}}}}
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet_transactions], properties: {wallet_transactions: {type: array, items: *lagoObject}}}}}}
        default: *lagoError

  /lago/api/v1/wallet_transactions/{lago_id}:
    get:
      operationId: Lago_GetWalletTransaction
      tags: [Lago]
      summary: Returns one change of a wallet's balance.
      parameters: [{name: lago_id, in: path, required: true, schema: *string}]
      responses:
        "200": {description: The result., content: {application/json: {schema: {type: object, required: [wallet_transaction], properties: {wallet_transaction: *lagoObject}}}}}
        default: *lagoError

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

  /hooks/slack/{tenant}/{channel}:
    post:
      operationId: Webhooks_Slack
      tags: [Webhooks]
      summary: Receives a click on a Slack button. The signature authenticates the request.
      security: []
      parameters:
        - {name: tenant, in: path, required: true, schema: {type: string}}
        - {name: channel, in: path, required: true, schema: {type: string}}
        - {name: X-Slack-Request-Timestamp, in: header, required: true, schema: {type: string}}
        - {name: X-Slack-Signature, in: header, required: true, schema: {type: string}}
      requestBody:
        required: true
        content: {application/x-www-form-urlencoded: {schema: {type: object, properties: {payload: {type: string}}}}}
      responses:
        "200": {description: The click was handled. The user gets the result in Slack.}
        default: {description: "The callback is malformed, forged, replayed or too large.", content: *text}

  /hooks/webhook/{tenant}/{channel}:
    post:
      operationId: Webhooks_Decision
      tags: [Webhooks]
      summary: Receives a decision from a webhook's receiver. A Standard Webhooks signature authenticates the request.
      security: []
      parameters:
        - {name: tenant, in: path, required: true, schema: {type: string}}
        - {name: channel, in: path, required: true, schema: {type: string}}
        - {name: Webhook-Id, in: header, required: true, schema: {type: string}}
        - {name: Webhook-Timestamp, in: header, required: true, schema: {type: string}}
        - {name: Webhook-Signature, in: header, required: true, schema: {type: string}}
      requestBody:
        required: true
        content: {application/json: {schema: {type: object}}}
      responses:
        "200":
          description: The vote is recorded.
          content: {application/json: {schema: {type: object, properties: {state: {type: string}}}}}
        default:
          description: The vote was refused or not recorded.
          content: {application/json: {schema: {type: object, properties: {error: {type: string}}}}}

components:
  securitySchemes:
    token:
      type: http
      scheme: bearer
      description: A token from `creto token create`.
    tenantToken:
      type: http
      scheme: bearer
      description: "`TENANT:READ-TOKEN`, or `SERVICE-TOKEN:READ-TOKEN` to also record usage."
    queryToken:
      type: apiKey
      in: query
      name: access_token
      description: For server-sent events only. URLs are often logged, so use a short-lived token.

  requestBodies:
    CloudEvents:
      description: >-
        One event or a batch, optionally compressed with gzip. In binary mode, the attributes are
        in ce- headers and the body is the event's data.
      required: true
      content:
        application/cloudevents+json: {schema: {$ref: "#/components/schemas/CloudEvent"}}
        application/cloudevents-batch+json: {schema: {$ref: "#/components/schemas/CloudEventBatch"}}
        application/json:
          schema:
            anyOf:
              - $ref: "#/components/schemas/CloudEvent"
              - $ref: "#/components/schemas/CloudEventBatch"
              - {type: object, description: The event's data in binary mode., additionalProperties: true}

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
        erasable_supported:
          type: boolean
          description: Set when a request for approval is invalid. A node that does not know erasable actions omits it.
        retry_after_ms: {type: integer, format: int64}
        refusal:
          type: object
          description: >-
            The budget or quota that refused a reservation: account or link_id, currency, meter,
            period, limit, held, remaining, requested and resets_at_ns.
          additionalProperties: {type: string}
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
        warnings: {<<: *strings, description: "For example, a meter that did not count the event."}

    OpenMeterEvent:
      type: object
      required: [event, ingestedAt, storedAt, index]
      properties:
        event: {$ref: "#/components/schemas/CloudEvent"}
        customerId: {type: string}
        validationError: {type: string, description: The warnings that the sender received.}
        ingestedAt: *time
        storedAt: *time
        index: {type: string, format: uint64, description: Log index.}
    OpenMeterMeter:
      type: object
      required: [id, slug, aggregation, eventType, createdAt, updatedAt]
      properties:
        id: {type: string}
        slug: {type: string}
        name: {type: string}
        description: {type: string}
        aggregation: {type: string, enum: [SUM, COUNT, UNIQUE_COUNT, AVG, MAX, LATEST, WEIGHTED_SUM]}
        eventType: {type: string}
        valueProperty: {type: string}
        groupBy: {type: object, additionalProperties: {type: string}}
        createdAt: *time
        updatedAt: *time
    OpenMeterEntitlement:
      type: object
      required: [hasAccess, balance]
      properties:
        hasAccess: {type: boolean}
        balance: {type: number}
        usage: {type: number}
        overage: {type: number}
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
        customerId: {type: string}
        groupBy: {type: object, additionalProperties: {type: string}}

    LagoEvent:
      type: object
      required: [transaction_id, external_subscription_id, code]
      properties:
        transaction_id:
          description: Idempotency key within the subscription.
          anyOf: [{type: string}, {type: number}]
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
    LagoUsage:
      type: object
      required: [from_datetime, to_datetime, issuing_date, currency, amount_cents, total_amount_cents, charges_usage]
      properties:
        from_datetime: *time
        to_datetime: *time
        issuing_date: {type: string, format: date}
        lago_invoice_id: {type: string, nullable: true}
        currency: {type: string}
        amount_cents: {type: integer}
        taxes_amount_cents: {type: integer, description: Always 0.}
        total_amount_cents: {type: integer}
        charges_usage:
          type: array
          items:
            type: object
            required: [units, events_count, amount_cents, amount_currency, charge, billable_metric]
            properties:
              units: {type: string}
              total_aggregated_units: {type: string}
              events_count: {type: integer}
              amount_cents: {type: integer}
              amount_currency: {type: string}
              charge:
                type: object
                properties: {lago_id: *string, charge_model: *string, invoice_display_name: *string}
              billable_metric:
                type: object
                properties: {lago_id: *string, name: *string, code: *string, aggregation_type: *string}
              filters: &none {type: array, maxItems: 0, items: {type: object}}
              grouped_usage: *none
    LagoMetric:
      type: object
      required: [lago_id, name, code, aggregation_type, recurring, filters, created_at]
      properties:
        lago_id: {type: string, description: Derived from the code.}
        name: {type: string}
        code: {type: string}
        description: {type: string}
        aggregation_type: {type: string, example: sum_agg}
        field_name: {type: string, nullable: true}
        recurring: {type: boolean}
        rounding_function: {type: string, nullable: true}
        rounding_precision: {type: integer, nullable: true}
        weighted_interval: {type: string, nullable: true}
        filters: *none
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
