# The HexHub API. Served at /api/openapi.yaml.
openapi: 3.1.0
info:
  title: HexHub
  summary: The Hex API of a private hub
  description: |-
    Users, organizations, keys, packages, releases, docs, owners and policies.
    Package paths are unprefixed for the public repository, and also exist under `/repos/{repository}`.
    Responses are JSON, or Erlang terms with `Accept: application/vnd.hex+erlang`.
    Every request must carry a `User-Agent`.
  version: '1'
servers:
- url: /api
tags:
- name: index
- name: users
- name: packages
- name: releases
- name: retirement
- name: docs
- name: owners
- name: keys
- name: auth
- name: organizations
- name: policies
- name: rules
- name: projects
- name: webhooks
- name: repositories
- name: trusted publishing
- name: audit
- name: short_url
- name: oauth
- name: cluster
- name: configuration
paths:
  /:
    get:
      tags:
      - index
      summary: List API URLs
      operationId: get_index
      responses:
        '200':
          description: URL templates by name.
          content:
            application/json:
              schema:
                type: object
                additionalProperties:
                  type: string
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /admin/openapi.json:
    get:
      tags:
      - index
      summary: Describe the admin API
      operationId: get_admin_openapi
      responses:
        '200':
          description: The OpenAPI document of the other routes under `/admin`.
          content:
            application/json:
              schema:
                type: object
  /admin/configuration:
    get:
      tags:
      - configuration
      summary: Export the hub configuration
      description: Requires a hub administrator's key with the `hub` permission.
      operationId: get_admin_configuration
      responses:
        '200':
          description: The same content as `hexhub export`.
          headers:
            ETag:
              description: The configuration version, for `If-Match`.
              schema:
                type: string
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - basic: []
    put:
      tags:
      - configuration
      summary: Apply a configuration file
      description: Applies all changes atomically, like `hexhub apply`.
      operationId: put_admin_configuration
      parameters:
      - name: dry_run
        in: query
        description: A synonym of `plan`.
        schema:
          type: boolean
      - name: plan
        in: query
        description: Preview the changes without applying them.
        schema:
          type: boolean
      - name: prune
        in: query
        description: Delete managed items that this file does not name. Refused for an empty file.
        schema:
          type: boolean
      - name: If-Match
        in: header
        description: The `ETag` of a plan. Returns 412 if the configuration has changed.
        schema:
          type: string
      requestBody:
        required: true
        description: |-
          A YAML or JSON file of at most 2 MB.
          A secret is given as `{env: NAME, value: SECRET}`: the hub reads no variables.
        content:
          application/yaml:
            schema:
              type: string
          application/json:
            schema:
              type: object
      responses:
        '200':
          description: The changes.
          headers:
            ETag:
              description: The configuration version, for `If-Match`.
              schema:
                type: string
          content:
            application/json:
              schema:
                type: object
                properties:
                  warnings:
                    description: Access that remains after the changes.
                    type: array
                    items:
                      type: string
                  notes:
                    description: Unmanaged members and publishers, and side effects.
                    type: array
                    items:
                      type: string
                  changes:
                    type: array
                    items:
                      type: object
                      properties:
                        sign:
                          description: '`+` created, `~` updated, `-` deleted.'
                          type: string
                          enum:
                          - +
                          - '~'
                          - '-'
                        part:
                          type: string
                        before: {}
                        after: {}
                        suggestions:
                          description: The likely targets of a rule that matches nothing.
                          type: array
                          items:
                            type: string
                        warnings:
                          description: Why a rule may have no effect.
                          type: array
                          items:
                            type: string
                        withholds:
                          description: The cached upstream packages that a reserved name withholds.
                          type: array
                          items:
                            type: string
                      required:
                      - sign
                      - part
                required:
                - changes
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '412':
          $ref: '#/components/responses/Outdated'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - basic: []
  /auth:
    get:
      tags:
      - auth
      summary: Test a credential
      operationId: get_auth
      responses:
        '200':
          description: The key and its owner.
          content:
            application/json:
              schema:
                type: object
                properties:
                  key:
                    type: object
                    properties:
                      name:
                        type: string
                      owner:
                        type: object
                        properties:
                          type:
                            type: string
                            enum:
                            - user
                            - organization
                          name:
                            type: string
                        required:
                        - name
                        - type
                    required:
                    - name
                    - owner
                required:
                - key
            application/vnd.hex+erlang: {}
        '204':
          description: An OAuth token with this permission.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
      parameters:
      - name: domain
        in: query
        required: true
        description: The domain of a permission.
        schema:
          type: string
      - name: resource
        in: query
        required: false
        description: The resource of the permission.
        schema:
          type: string
  /cluster/join:
    post:
      tags:
      - cluster
      summary: Join a cluster with this node
      operationId: post_cluster_join
      parameters:
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The state of this node.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '422':
          $ref: '#/components/responses/Invalid'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /cluster/leave:
    post:
      tags:
      - cluster
      summary: Leave the cluster with this node
      operationId: post_cluster_leave
      parameters:
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The state of this node.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '422':
          $ref: '#/components/responses/Invalid'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /cluster/status:
    get:
      tags:
      - cluster
      summary: Get the cluster status
      operationId: get_cluster_status
      responses:
        '200':
          description: The state of this node.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '422':
          $ref: '#/components/responses/Invalid'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /keys:
    get:
      tags:
      - keys
      summary: List keys
      operationId: get_keys
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - keys
      summary: Create a key
      operationId: post_keys
      parameters:
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                name:
                  type: string
                permissions:
                  type: array
                  items:
                    $ref: '#/components/schemas/Permission'
                revoke_at:
                  type: string
                  format: date-time
              required:
              - name
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: The key. Only this response has its secret.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - keys
      summary: Revoke all keys
      operationId: delete_keys
      parameters:
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The key of this request, or null.
          content:
            application/json:
              schema:
                oneOf:
                - $ref: '#/components/schemas/Key'
                - type: 'null'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /keys/{key}:
    get:
      tags:
      - keys
      summary: Get a key
      operationId: get_keys_key
      parameters:
      - $ref: '#/components/parameters/key'
      responses:
        '200':
          description: The key.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - keys
      summary: Revoke a key
      operationId: delete_keys_key
      parameters:
      - $ref: '#/components/parameters/key'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The key, revoked.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /oauth/device_authorization:
    post:
      tags:
      - oauth
      summary: Start device authorization
      operationId: post_oauth_device_authorization
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                client_id:
                  type: string
                scope:
                  type: string
                name:
                  type: string
              required:
              - client_id
          application/vnd.hex+erlang: {}
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                client_id:
                  type: string
                scope:
                  type: string
                name:
                  type: string
              required:
              - client_id
      responses:
        '200':
          description: The device and user codes, and the verification URL.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/DeviceAuthorization'
            application/vnd.hex+erlang: {}
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
        '400':
          $ref: '#/components/responses/OauthRefused'
        '401':
          $ref: '#/components/responses/OauthRefused'
        '403':
          $ref: '#/components/responses/OauthRefused'
      security:
      - {}
  /oauth/revoke:
    post:
      tags:
      - oauth
      summary: Revoke a token
      operationId: post_oauth_revoke
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                token:
                  type: string
                client_id:
                  type: string
              required: []
          application/vnd.hex+erlang: {}
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                token:
                  type: string
                client_id:
                  type: string
              required: []
      responses:
        '200':
          description: Returned even for an unknown token.
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
        '400':
          $ref: '#/components/responses/OauthRefused'
        '401':
          $ref: '#/components/responses/OauthRefused'
        '403':
          $ref: '#/components/responses/OauthRefused'
      security:
      - {}
  /oauth/revoke_by_hash:
    post:
      tags:
      - oauth
      summary: Revoke the session of a refresh token
      operationId: post_oauth_revoke_by_hash
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                token_hash:
                  type: string
              required: []
          application/vnd.hex+erlang: {}
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                token_hash:
                  type: string
              required: []
      responses:
        '200':
          description: Returned even for an unknown token.
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
        '400':
          $ref: '#/components/responses/OauthRefused'
        '401':
          $ref: '#/components/responses/OauthRefused'
        '403':
          $ref: '#/components/responses/OauthRefused'
      security:
      - {}
  /oauth/token:
    post:
      tags:
      - oauth
      summary: Get tokens
      operationId: post_oauth_token
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                grant_type:
                  type: string
                client_id:
                  type: string
                client_secret:
                  type: string
                device_code:
                  type: string
                refresh_token:
                  type: string
                code:
                  type: string
                redirect_uri:
                  type: string
                code_verifier:
                  type: string
                assertion:
                  type: string
                scope:
                  type: string
                name:
                  type: string
              required:
              - grant_type
          application/vnd.hex+erlang: {}
          application/x-www-form-urlencoded:
            schema:
              type: object
              properties:
                grant_type:
                  type: string
                client_id:
                  type: string
                client_secret:
                  type: string
                device_code:
                  type: string
                refresh_token:
                  type: string
                code:
                  type: string
                redirect_uri:
                  type: string
                code_verifier:
                  type: string
                assertion:
                  type: string
                scope:
                  type: string
                name:
                  type: string
              required:
              - grant_type
      responses:
        '200':
          description: Tokens.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Token'
            application/vnd.hex+erlang: {}
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
        '400':
          $ref: '#/components/responses/OauthRefused'
        '401':
          $ref: '#/components/responses/OauthRefused'
        '403':
          $ref: '#/components/responses/OauthRefused'
      security:
      - {}
  /openapi.yaml:
    get:
      tags:
      - index
      summary: Get this OpenAPI document
      operationId: get_openapi.yaml
      responses:
        '200':
          description: OpenAPI 3.1.
          content:
            application/yaml: {}
        '403':
          $ref: '#/components/responses/Forbidden'
      security:
      - {}
  /schema/hub.json:
    get:
      tags:
      - configuration
      summary: Get the JSON Schema for `hexhub apply`
      operationId: get_schema_hub.json
      responses:
        '200':
          description: JSON Schema 2020-12.
          content:
            application/schema+json: {}
        '403':
          $ref: '#/components/responses/Forbidden'
      security:
      - {}
  /orgs:
    get:
      tags:
      - organizations
      summary: List the caller's organizations
      operationId: get_orgs
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Organization'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}:
    get:
      tags:
      - organizations
      summary: Get an organization
      operationId: get_orgs_organization
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: The organization.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Organization'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - organizations
      summary: Set the number of seats
      operationId: post_orgs_organization
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                seats:
                  type: integer
              required:
              - seats
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The organization.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Organization'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/audit-logs:
    get:
      tags:
      - audit
      summary: Get an organization's audit log
      operationId: get_orgs_organization_audit_logs
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/page'
      responses:
        '200':
          description: Newest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/AuditEntry'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/keys:
    get:
      tags:
      - keys
      summary: List keys
      operationId: get_orgs_organization_keys
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - keys
      summary: Create a key
      operationId: post_orgs_organization_keys
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                name:
                  type: string
                permissions:
                  type: array
                  items:
                    $ref: '#/components/schemas/Permission'
                revoke_at:
                  type: string
                  format: date-time
              required:
              - name
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: The key. Only this response has its secret.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - keys
      summary: Revoke all keys
      operationId: delete_orgs_organization_keys
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The key of this request, or null.
          content:
            application/json:
              schema:
                oneOf:
                - $ref: '#/components/schemas/Key'
                - type: 'null'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/keys/{key}:
    get:
      tags:
      - keys
      summary: Get a key
      operationId: get_orgs_organization_keys_key
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/key'
      responses:
        '200':
          description: The key.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - keys
      summary: Revoke a key
      operationId: delete_orgs_organization_keys_key
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/key'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The key, revoked.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Key'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/members:
    get:
      tags:
      - organizations
      summary: List members
      operationId: get_orgs_organization_members
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Member'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - organizations
      summary: Add a member
      operationId: post_orgs_organization_members
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                name:
                  type: string
                role:
                  $ref: '#/components/schemas/Role'
              required:
              - name
              - role
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The member.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MemberFull'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/members/{who}:
    get:
      tags:
      - organizations
      summary: Get a member
      operationId: get_orgs_organization_members_who
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/who'
      responses:
        '200':
          description: The member.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MemberFull'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - organizations
      summary: Change a role
      operationId: post_orgs_organization_members_who
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                role:
                  $ref: '#/components/schemas/Role'
              required:
              - role
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The member.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/MemberFull'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - organizations
      summary: Remove a member
      operationId: delete_orgs_organization_members_who
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/rules:
    get:
      tags:
      - rules
      summary: List the rules of an organization's repository
      operationId: get_orgs_organization_rules
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: Sorted by ID. Includes the rules of the hub's administrators.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Rule'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - rules
      summary: Block releases of an organization
      operationId: post_orgs_organization_rules
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                pattern:
                  type: string
                  description: The name of a package, with * for any characters.
                  example: core
                requirement:
                  type: string
                  description: The blocked versions. By default, all.
                  example: == 1.4.0
                reason:
                  type: string
                  maxLength: 200
                kind:
                  type: string
                  enum:
                  - deny
              required:
              - pattern
              additionalProperties: false
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: Added or replaced. `matched` has up to 100 releases that the rule blocks.
          content:
            application/json:
              schema:
                allOf:
                - $ref: '#/components/schemas/Rule'
                - type: object
                  properties:
                    matched:
                      type: array
                      items:
                        type: string
                    matched_all:
                      type: boolean
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          description: A cluster member runs a release without this feature.
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/rules/{rule}:
    delete:
      tags:
      - rules
      summary: Unblock releases of an organization
      operationId: delete_orgs_organization_rules_rule
      parameters:
      - $ref: '#/components/parameters/organization'
      - name: rule
        in: path
        required: true
        description: The ID of a rule that the organization added.
        example: deny core == 1.4.0
        schema:
          type: string
          minLength: 1
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/policies:
    get:
      tags:
      - policies
      summary: List dependency policies
      operationId: get_orgs_organization_policies
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Policy'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/policies/{policy}:
    get:
      tags:
      - policies
      summary: Get a dependency policy
      operationId: get_orgs_organization_policies_policy
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/policy'
      responses:
        '200':
          description: The policy.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Policy'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - policies
      summary: Create or change a dependency policy
      operationId: put_orgs_organization_policies_policy
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/policy'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PolicyInput'
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: Changed.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Policy'
            application/vnd.hex+erlang: {}
        '201':
          description: Created.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Policy'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - policies
      summary: Delete a dependency policy
      operationId: delete_orgs_organization_policies_policy
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/policy'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/projects:
    get:
      tags:
      - projects
      summary: List projects
      operationId: get_orgs_organization_projects
      parameters:
      - $ref: '#/components/parameters/organization'
      - name: package
        in: query
        description: Filter by dependency, as `REPOSITORY/NAME`, or as `NAME` in every readable repository.
        schema:
          type: string
      - name: outdated
        in: query
        description: With `package`, only the branches whose version precedes `latest_version`.
        schema:
          type: boolean
      - name: requirement
        in: query
        description: Filter by the dependency's version, such as `< 2.1`.
        schema:
          type: string
      responses:
        '200':
          description: Projects, most severe findings first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Project'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/projects/{project}:
    get:
      tags:
      - projects
      summary: Get a project and its findings
      operationId: get_orgs_organization_projects_project
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - name: ref
        in: query
        description: A branch or tag. Defaults to the main branch.
        schema:
          type: string
      responses:
        '200':
          description: The project.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/ProjectFindings'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - projects
      summary: Delete a project or one branch
      operationId: delete_orgs_organization_projects_project
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - $ref: '#/components/parameters/otp'
      - name: ref
        in: query
        description: The branch, tag or merge request to delete. Without it, the whole project is deleted.
        schema:
          type: string
      responses:
        '204':
          description: Deleted.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/projects/{project}/lock:
    put:
      tags:
      - projects
      summary: Upload and check a lock file
      operationId: put_orgs_organization_projects_project_lock
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - $ref: '#/components/parameters/otp'
      - name: ref
        in: query
        description: A Git ref, such as `refs/heads/main`, `refs/tags/v1.4.0` or `refs/pull/12/merge`. Defaults to `main`, or to the merge request in a CI job's token.
        schema:
          type: string
      - name: third_party
        in: query
        description: Comma-separated repositories outside this hub. Any other unreadable repository makes the check incomplete, which is a 403 with `fail`.
        schema:
          type: string
      - name: allow_incomplete
        in: query
        description: Return 200 instead of 503 if an unavailable or disabled upstream leaves the check incomplete.
        schema:
          type: boolean
      - name: file
        in: query
        description: The path of the lock file in its source repository, for SARIF.
        schema:
          type: string
      - name: fail
        in: query
        description: Return 422 for a finding at or above this severity, else 503 for an incomplete check.
        schema:
          type: string
          enum:
          - low
          - medium
          - high
          - critical
      - name: format
        in: query
        description: The report format.
        schema:
          type: string
          enum:
          - json
          - text
          - sarif
      requestBody:
        required: true
        description: A raw mix.lock, rebar.lock or manifest.toml of at most 4 MB.
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
      responses:
        '200':
          description: The findings.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockFindings'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    get:
      tags:
      - projects
      summary: Download the lock file
      operationId: get_orgs_organization_projects_project_lock
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - name: ref
        in: query
        description: A branch or tag. Defaults to the main branch.
        schema:
          type: string
      responses:
        '200':
          description: The file.
          content:
            application/octet-stream: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/projects/{project}/sbom:
    get:
      tags:
      - projects
      summary: Get a software bill of materials (SBOM)
      operationId: get_orgs_organization_projects_project_sbom
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - name: ref
        in: query
        description: A branch or tag. Defaults to the main branch.
        schema:
          type: string
      - name: format
        in: query
        description: CycloneDX in JSON, or SPDX 2.3 in JSON.
        schema:
          type: string
          enum:
          - cyclonedx
          - spdx
      - name: version
        in: query
        description: The CycloneDX specification version.
        schema:
          type: string
          enum:
          - '1.6'
          - '1.7'
      responses:
        '200':
          description: The SBOM.
          content:
            application/vnd.cyclonedx+json: {}
            application/spdx+json: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/accepted-advisories:
    get:
      tags:
      - projects
      summary: List accepted advisories
      operationId: get_orgs_organization_accepted_advisories
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: The acceptances.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/AcceptedAdvisory'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/accepted-advisories/{advisory}:
    put:
      tags:
      - projects
      summary: Accept an advisory for an organization
      operationId: put_orgs_organization_accepted_advisories_advisory
      parameters:
      - $ref: '#/components/parameters/organization'
      - name: advisory
        in: path
        required: true
        description: The advisory ID or any of its aliases.
        schema:
          type: string
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                expires_on:
                  type: string
                  format: date
              required:
              - expires_on
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The acceptance.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAdvisory'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          description: A cluster member runs a release without this feature.
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - projects
      summary: Revoke an acceptance for an organization
      operationId: delete_orgs_organization_accepted_advisories_advisory
      parameters:
      - $ref: '#/components/parameters/organization'
      - name: advisory
        in: path
        required: true
        description: The advisory ID or any of its aliases.
        schema:
          type: string
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Revoked.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/projects/{project}/accepted-advisories/{advisory}:
    put:
      tags:
      - projects
      summary: Accept an advisory for a project
      operationId: put_orgs_organization_projects_project_accepted_advisories_advisory
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - name: advisory
        in: path
        required: true
        description: The advisory ID or any of its aliases.
        schema:
          type: string
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                expires_on:
                  type: string
                  format: date
              required:
              - expires_on
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The acceptance.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/AcceptedAdvisory'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          description: A cluster member runs a release without this feature.
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - projects
      summary: Revoke an acceptance for a project
      operationId: delete_orgs_organization_projects_project_accepted_advisories_advisory
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/project'
      - name: advisory
        in: path
        required: true
        description: The advisory ID or any of its aliases.
        schema:
          type: string
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Revoked.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /check:
    post:
      tags:
      - projects
      summary: Check a lock file without storing it
      operationId: post_check
      parameters:
      - name: project
        in: query
        description: ORGANIZATION/PROJECT or ORGANIZATION, whose accepted advisories apply.
        schema:
          type: string
      - name: third_party
        in: query
        description: Comma-separated repositories outside this hub. Any other unreadable repository makes the check incomplete, which is a 403 with `fail`.
        schema:
          type: string
      - name: allow_incomplete
        in: query
        description: Return 200 instead of 503 if an unavailable or disabled upstream leaves the check incomplete.
        schema:
          type: boolean
      - name: file
        in: query
        description: The path of the lock file in its source repository, for SARIF.
        schema:
          type: string
      - name: fail
        in: query
        description: Return 422 for a finding at or above this severity, else 503 for an incomplete check.
        schema:
          type: string
          enum:
          - low
          - medium
          - high
          - critical
      - name: format
        in: query
        description: The report format.
        schema:
          type: string
          enum:
          - json
          - text
          - sarif
      requestBody:
        required: true
        description: A raw mix.lock, rebar.lock or manifest.toml of at most 4 MB.
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
      responses:
        '200':
          description: The findings.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/LockFindings'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/hooks:
    get:
      tags:
      - webhooks
      summary: List webhooks
      operationId: get_orgs_organization_hooks
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: Oldest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Webhook'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - webhooks
      summary: Create a webhook
      operationId: post_orgs_organization_hooks
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WebhookInput'
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: Created. Only this response has its secret.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Webhook'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/hooks/{id}:
    get:
      tags:
      - webhooks
      summary: Get a webhook
      operationId: get_orgs_organization_hooks_id
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      responses:
        '200':
          description: The webhook.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Webhook'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    patch:
      tags:
      - webhooks
      summary: Change a webhook
      operationId: patch_orgs_organization_hooks_id
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/WebhookChange'
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: Changed. The response has the secret if it is new.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Webhook'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - webhooks
      summary: Remove a webhook
      operationId: delete_orgs_organization_hooks_id
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Removed.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/hooks/{id}/test:
    post:
      tags:
      - webhooks
      summary: Send a test event
      operationId: post_orgs_organization_hooks_id_test
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      - $ref: '#/components/parameters/otp'
      responses:
        '202':
          description: Queued; the list of deliveries shows the result.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WebhookDelivery'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/hooks/{id}/deliveries:
    get:
      tags:
      - webhooks
      summary: List deliveries of a webhook
      operationId: get_orgs_organization_hooks_id_deliveries
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      responses:
        '200':
          description: Recent deliveries, newest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/WebhookDelivery'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/hooks/{id}/deliveries/{delivery}/redeliver:
    post:
      tags:
      - webhooks
      summary: Redeliver an event
      operationId: post_orgs_organization_hooks_id_deliveries_delivery_redeliver
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/webhook'
      - $ref: '#/components/parameters/delivery'
      - $ref: '#/components/parameters/otp'
      responses:
        '202':
          description: Queued, with the same id.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/WebhookDelivery'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/invitations:
    get:
      tags:
      - webhooks
      summary: List invitations
      operationId: get_orgs_organization_invitations
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: Pending invitations, sorted by email address.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Invitation'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - webhooks
      summary: Create or resend an invitation
      operationId: post_orgs_organization_invitations
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/InvitationInput'
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: Created. The response includes the link if email is unavailable.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Invitation'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/invitations/{email}:
    delete:
      tags:
      - webhooks
      summary: Withdraw an invitation
      operationId: delete_orgs_organization_invitations_email
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/invited'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Removed.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages:
    get:
      tags:
      - packages
      summary: Search and list packages
      operationId: get_packages
      parameters:
      - $ref: '#/components/parameters/search'
      - $ref: '#/components/parameters/sort'
      - $ref: '#/components/parameters/page'
      - $ref: '#/components/parameters/per_page'
      responses:
        '200':
          description: Packages.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Package'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}:
    get:
      tags:
      - packages
      summary: Get a package
      operationId: get_packages_name
      parameters:
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Package'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/audit-logs:
    get:
      tags:
      - audit
      summary: Get a package's audit log
      operationId: get_packages_name_audit_logs
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/page'
      responses:
        '200':
          description: Newest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/AuditEntry'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/owners:
    get:
      tags:
      - owners
      summary: List owners of a package
      operationId: get_packages_name_owners
      parameters:
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Owner'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/owners/{who}:
    get:
      tags:
      - owners
      summary: Get an owner
      operationId: get_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      responses:
        '200':
          description: The owner.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Owner'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - owners
      summary: Add an owner, change a level, or transfer the package
      operationId: put_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                level:
                  $ref: '#/components/schemas/Level'
                transfer:
                  type: boolean
              required: []
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - owners
      summary: Remove an owner
      operationId: delete_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases:
    post:
      tags:
      - releases
      summary: Publish a release
      operationId: post_packages_name_releases
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/replace'
      - $ref: '#/components/parameters/owner'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: Published.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '200':
          description: Replaced, or the existing release has the same content.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}:
    get:
      tags:
      - releases
      summary: Get a release
      operationId: get_packages_name_releases_version
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/downloads'
      - $ref: '#/components/parameters/downloads_after'
      - $ref: '#/components/parameters/downloads_before'
      responses:
        '200':
          description: The release.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - releases
      summary: Revert a release
      operationId: delete_packages_name_releases_version
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/docs:
    get:
      tags:
      - docs
      summary: Redirect to the docs archive
      operationId: get_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '302':
          description: The URL is in `location`.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - docs
      summary: Publish docs
      operationId: post_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: The archive URL is in `location`. The body is empty, or a StagedStatus for staged docs.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - docs
      summary: Delete docs
      operationId: delete_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/docs/download:
    get:
      tags:
      - docs
      summary: Download the docs archive of a release
      operationId: get_packages_name_releases_version_docs_download
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The file.
        '302':
          description: The URL is in `location`.
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/download:
    get:
      tags:
      - releases
      summary: Download the tarball of a release
      operationId: get_packages_name_releases_version_download
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The file.
        '302':
          description: The URL is in `location`.
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/retire:
    post:
      tags:
      - retirement
      summary: Retire a release
      operationId: post_packages_name_releases_version_retire
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                  enum:
                  - other
                  - invalid
                  - security
                  - deprecated
                  - renamed
                message:
                  type: string
                  minLength: 3
                  maxLength: 140
              required:
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - retirement
      summary: Undo a retirement
      operationId: delete_packages_name_releases_version_retire
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/retire:
    post:
      tags:
      - retirement
      summary: Retire every release
      operationId: post_packages_name_retire
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                  enum:
                  - other
                  - invalid
                  - security
                  - deprecated
                  - renamed
                message:
                  type: string
                  minLength: 3
                  maxLength: 140
                replace:
                  type: boolean
              required:
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /publish:
    post:
      tags:
      - releases
      summary: Publish a release of the package named in the tarball
      operationId: post_publish
      parameters:
      - $ref: '#/components/parameters/replace'
      - $ref: '#/components/parameters/owner'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: Published.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '200':
          description: Replaced, or the existing release has the same content.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos:
    get:
      tags:
      - repositories
      summary: List repositories
      operationId: get_repos
      responses:
        '200':
          description: The public one first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Repository'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}:
    get:
      tags:
      - repositories
      summary: Get a repository
      operationId: get_repos_repository
      parameters:
      - $ref: '#/components/parameters/repository'
      responses:
        '200':
          description: The repository.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Repository'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages:
    get:
      tags:
      - packages
      summary: Search and list packages
      operationId: get_repos_repository_packages
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/search'
      - $ref: '#/components/parameters/sort'
      - $ref: '#/components/parameters/page'
      - $ref: '#/components/parameters/per_page'
      responses:
        '200':
          description: Packages.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Package'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}:
    get:
      tags:
      - packages
      summary: Get a package
      operationId: get_repos_repository_packages_name
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Package'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/audit-logs:
    get:
      tags:
      - audit
      summary: Get a package's audit log
      operationId: get_repos_repository_packages_name_audit_logs
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/page'
      responses:
        '200':
          description: Newest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/AuditEntry'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/owners:
    get:
      tags:
      - owners
      summary: List owners of a package
      operationId: get_repos_repository_packages_name_owners
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Sorted by name.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Owner'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/owners/{who}:
    get:
      tags:
      - owners
      summary: Get an owner
      operationId: get_repos_repository_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      responses:
        '200':
          description: The owner.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Owner'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - owners
      summary: Add an owner, change a level, or transfer the package
      operationId: put_repos_repository_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                level:
                  $ref: '#/components/schemas/Level'
                transfer:
                  type: boolean
              required: []
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - owners
      summary: Remove an owner
      operationId: delete_repos_repository_packages_name_owners_who
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/who'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases:
    post:
      tags:
      - releases
      summary: Publish a release
      operationId: post_repos_repository_packages_name_releases
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/replace'
      - $ref: '#/components/parameters/owner'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: Published.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '200':
          description: Replaced, or the existing release has the same content.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}:
    get:
      tags:
      - releases
      summary: Get a release
      operationId: get_repos_repository_packages_name_releases_version
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/downloads'
      - $ref: '#/components/parameters/downloads_after'
      - $ref: '#/components/parameters/downloads_before'
      responses:
        '200':
          description: The release.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - releases
      summary: Revert a release
      operationId: delete_repos_repository_packages_name_releases_version
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/docs:
    get:
      tags:
      - docs
      summary: Redirect to the docs archive
      operationId: get_repos_repository_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '302':
          description: The URL is in `location`.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - docs
      summary: Publish docs
      operationId: post_repos_repository_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: The archive URL is in `location`. The body is empty, or a StagedStatus for staged docs.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - docs
      summary: Delete docs
      operationId: delete_repos_repository_packages_name_releases_version_docs
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/docs/download:
    get:
      tags:
      - docs
      summary: Download the docs archive of a release
      operationId: get_repos_repository_packages_name_releases_version_docs_download
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The file.
        '302':
          description: The URL is in `location`.
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/download:
    get:
      tags:
      - releases
      summary: Download the tarball of a release
      operationId: get_repos_repository_packages_name_releases_version_download
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The file.
        '302':
          description: The URL is in `location`.
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/retire:
    post:
      tags:
      - retirement
      summary: Retire a release
      operationId: post_repos_repository_packages_name_releases_version_retire
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                  enum:
                  - other
                  - invalid
                  - security
                  - deprecated
                  - renamed
                message:
                  type: string
                  minLength: 3
                  maxLength: 140
              required:
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - retirement
      summary: Undo a retirement
      operationId: delete_repos_repository_packages_name_releases_version_retire
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/retire:
    post:
      tags:
      - retirement
      summary: Retire every release
      operationId: post_repos_repository_packages_name_retire
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                reason:
                  type: string
                  enum:
                  - other
                  - invalid
                  - security
                  - deprecated
                  - renamed
                message:
                  type: string
                  minLength: 3
                  maxLength: 140
                replace:
                  type: boolean
              required:
              - reason
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/publish:
    post:
      tags:
      - releases
      summary: Publish a release of the package named in the tarball
      operationId: post_repos_repository_publish
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/replace'
      - $ref: '#/components/parameters/owner'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/octet-stream:
            schema:
              type: string
              format: binary
          application/x-tar:
            schema:
              type: string
              format: binary
      responses:
        '201':
          description: Published.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '200':
          description: Replaced, or the existing release has the same content.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Release'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '408':
          $ref: '#/components/responses/TimedOut'
        '411':
          $ref: '#/components/responses/LengthRequired'
        '413':
          $ref: '#/components/responses/TooLarge'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /short_url:
    post:
      tags:
      - short_url
      summary: Create a short URL
      operationId: post_short_url
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                url:
                  type: string
              required:
              - url
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: The short URL.
          content:
            application/json:
              schema:
                type: object
                properties:
                  url:
                    type: string
                required:
                - url
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
  /users:
    post:
      tags:
      - users
      summary: Create an account
      operationId: post_users
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                username:
                  type: string
                  minLength: 3
                email:
                  type: string
                password:
                  type: string
                  minLength: 8
                password_confirmation:
                  type: string
                full_name:
                  type: string
                emails:
                  type: array
                  items:
                    type: object
                    properties:
                      email:
                        type: string
                    required:
                    - email
              required:
              - username
          application/vnd.hex+erlang: {}
      responses:
        '201':
          description: The account.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/User'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
  /users/me:
    get:
      tags:
      - users
      summary: Get the caller's account
      operationId: get_users_me
      responses:
        '200':
          description: The account, its packages and organizations.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Me'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /users/me/audit-logs:
    get:
      tags:
      - audit
      summary: Get the caller's audit log
      operationId: get_users_me_audit_logs
      parameters:
      - $ref: '#/components/parameters/page'
      responses:
        '200':
          description: Newest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/AuditEntry'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /users/{who}:
    get:
      tags:
      - users
      summary: Get a user
      operationId: get_users_who
      parameters:
      - $ref: '#/components/parameters/who'
      responses:
        '200':
          description: The account.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserWithPackages'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /users/{who}/reset:
    post:
      tags:
      - users
      summary: Email a password reset link
      operationId: post_users_who_reset
      parameters:
      - $ref: '#/components/parameters/who'
      responses:
        '204':
          description: Done.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - {}
  /users/{who}/test:
    get:
      tags:
      - users
      summary: Test a credential (old clients)
      operationId: get_users_who_test
      parameters:
      - $ref: '#/components/parameters/who'
      responses:
        '200':
          description: The account.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/UserWithPackages'
            application/vnd.hex+erlang: {}
        '304':
          description: Unchanged.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/publishers:
    get:
      tags:
      - trusted publishing
      summary: List the trusted publishers of a package
      operationId: get_packages_name_publishers
      parameters:
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Oldest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Publisher'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - trusted publishing
      summary: Add a trusted publisher
      operationId: post_packages_name_publishers
      parameters:
      - $ref: '#/components/parameters/name'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - issuer
              - claims
              properties:
                issuer:
                  type: string
                  description: The name of an issuer, such as `github`.
                claims:
                  type: object
                  additionalProperties:
                    type: string
                  example:
                    repository: acme/core
                workflow:
                  type: string
                environment:
                  type: string
                repositories:
                  type: array
                  description: Organizations that the job may fetch from; the package's own by default.
                  items:
                    type: string
      responses:
        '201':
          description: The new publisher.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Publisher'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/publishers/{id}:
    delete:
      tags:
      - trusted publishing
      summary: Remove a trusted publisher
      operationId: delete_packages_name_publishers_id
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/publisher'
      responses:
        '204':
          description: Removed; the keys of its jobs are revoked.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/publishers:
    get:
      tags:
      - trusted publishing
      summary: List the trusted publishers of a package
      operationId: get_repos_repository_packages_name_publishers
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: Oldest first.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/Publisher'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    post:
      tags:
      - trusted publishing
      summary: Add a trusted publisher
      operationId: post_repos_repository_packages_name_publishers
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - issuer
              - claims
              properties:
                issuer:
                  type: string
                  description: The name of an issuer, such as `github`.
                claims:
                  type: object
                  additionalProperties:
                    type: string
                  example:
                    repository: acme/core
                workflow:
                  type: string
                environment:
                  type: string
                repositories:
                  type: array
                  description: Organizations that the job may fetch from; the package's own by default.
                  items:
                    type: string
      responses:
        '201':
          description: The new publisher.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/Publisher'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/publishers/{id}:
    delete:
      tags:
      - trusted publishing
      summary: Remove a trusted publisher
      operationId: delete_repos_repository_packages_name_publishers_id
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/publisher'
      responses:
        '204':
          description: Removed; the keys of its jobs are revoked.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /oidc/audience:
    get:
      tags:
      - trusted publishing
      summary: Get the OIDC audience for Hex's workload identity
      operationId: get_oidc_audience
      responses:
        '200':
          description: The audience.
          content:
            application/json:
              schema:
                type: object
                properties:
                  audience:
                    type: string
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
  /trusted-publishing/audience:
    get:
      tags:
      - trusted publishing
      summary: Get the OIDC audience for CI jobs
      operationId: get_trusted_publishing_audience
      responses:
        '200':
          description: The audience.
          content:
            application/json:
              schema:
                type: object
                properties:
                  audience:
                    type: string
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
  /trusted-publishing/token:
    post:
      tags:
      - trusted publishing
      summary: Exchange the token of a CI job for a key
      operationId: post_trusted_publishing_token
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - jwt
              properties:
                jwt:
                  type: string
                repository:
                  type: string
                  description: Use only the publishers of this organization, or of `hexpm`.
      responses:
        '200':
          description: A key that is valid for 30 minutes.
          content:
            application/json:
              schema:
                type: object
                properties:
                  token:
                    type: string
                  expires_at:
                    type: string
                    format: date-time
                  packages:
                    type: array
                    items:
                      type: string
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - {}
    delete:
      tags:
      - trusted publishing
      summary: Revoke the key of a CI job
      operationId: delete_trusted_publishing_token
      responses:
        '204':
          description: The key is revoked.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/provenance:
    get:
      tags:
      - trusted publishing
      summary: Get a release's provenance attestation
      operationId: get_packages_name_releases_version_provenance
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: An in-toto statement (SLSA provenance) in a DSSE envelope.
          content:
            application/json:
              schema:
                type: object
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/provenance:
    get:
      tags:
      - trusted publishing
      summary: Get a release's provenance attestation
      operationId: get_repos_repository_packages_name_releases_version_provenance
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: An in-toto statement (SLSA provenance) in a DSSE envelope.
          content:
            application/json:
              schema:
                type: object
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/publishing:
    get:
      tags:
      - organizations
      summary: Get an organization's publishing rules
      operationId: get_orgs_organization_publishing
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: The rules. Null means that the hub's setting applies.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    patch:
      tags:
      - organizations
      summary: Update an organization's publishing rules
      operationId: patch_orgs_organization_publishing
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PublishingRules'
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: All rules after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/secrets:
    get:
      tags:
      - releases
      summary: Get a release's secret scan findings
      operationId: get_packages_name_releases_version_secrets
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The findings, for owners and maintainers. Secret values are never stored.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SecretScan'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/secrets:
    get:
      tags:
      - releases
      summary: Get a release's secret scan findings
      operationId: get_repos_repository_packages_name_releases_version_secrets
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The findings, for owners and maintainers. Secret values are never stored.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/SecretScan'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/publishing:
    get:
      tags:
      - packages
      summary: Get a package's publishing rules
      operationId: get_packages_name_publishing
      parameters:
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The package's rules. Its organization's rules also apply.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    patch:
      tags:
      - packages
      summary: Update a package's publishing rules
      operationId: patch_packages_name_publishing
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PublishingRules'
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The rules after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/approve:
    post:
      tags:
      - releases
      summary: Approve a staged release
      operationId: post_packages_name_releases_version_approve
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                checksum:
                  type: string
                  description: The SHA-256 of the tarball that was reviewed. A mismatch returns 409.
                docs_checksum:
                  type: string
                  description: The SHA-256 of the reviewed docs, or `none`. A mismatch returns 409.
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The release is published.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '202':
          description: Approval recorded. More approvals are required.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedRelease'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/reject:
    post:
      tags:
      - releases
      summary: Reject a staged release
      operationId: post_packages_name_releases_version_reject
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - reason
              properties:
                reason:
                  type: string
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: The release is discarded, and its publisher is notified by email.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/publishing:
    get:
      tags:
      - packages
      summary: Get a package's publishing rules
      operationId: get_repos_repository_packages_name_publishing
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The package's rules. Its organization's rules also apply.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    patch:
      tags:
      - packages
      summary: Update a package's publishing rules
      operationId: patch_repos_repository_packages_name_publishing
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              $ref: '#/components/schemas/PublishingRules'
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The rules after the change.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/PublishingRules'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/approve:
    post:
      tags:
      - releases
      summary: Approve a staged release
      operationId: post_repos_repository_packages_name_releases_version_approve
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: false
        content:
          application/json:
            schema:
              type: object
              properties:
                checksum:
                  type: string
                  description: The SHA-256 of the tarball that was reviewed. A mismatch returns 409.
                docs_checksum:
                  type: string
                  description: The SHA-256 of the reviewed docs, or `none`. A mismatch returns 409.
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The release is published.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '202':
          description: Approval recorded. More approvals are required.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedRelease'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/reject:
    post:
      tags:
      - releases
      summary: Reject a staged release
      operationId: post_repos_repository_packages_name_releases_version_reject
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              required:
              - reason
              properties:
                reason:
                  type: string
          application/vnd.hex+erlang: {}
      responses:
        '204':
          description: The release is discarded, and its publisher is notified by email.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '409':
          $ref: '#/components/responses/Conflict'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/staged:
    get:
      tags:
      - releases
      summary: Get the status of a staged release
      operationId: get_packages_name_releases_version_staged
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The status, for a credential that may publish the package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedStatus'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/docs/staged:
    get:
      tags:
      - docs
      summary: Get the status of staged docs
      operationId: get_packages_name_releases_version_docs_staged
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The status, for a credential that may publish the package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedStatus'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/staged:
    get:
      tags:
      - releases
      summary: Get the status of a staged release
      operationId: get_repos_repository_packages_name_releases_version_staged
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The status, for a credential that may publish the package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedStatus'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/docs/staged:
    get:
      tags:
      - docs
      summary: Get the status of staged docs
      operationId: get_repos_repository_packages_name_releases_version_docs_staged
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      responses:
        '200':
          description: The status, for a credential that may publish the package.
          content:
            application/json:
              schema:
                $ref: '#/components/schemas/StagedStatus'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/staged:
    get:
      tags:
      - releases
      summary: List releases awaiting approval
      operationId: get_repos_repository_staged
      parameters:
      - $ref: '#/components/parameters/repository'
      responses:
        '200':
          description: Staged releases of packages that the caller may publish.
          content:
            application/json:
              schema:
                type: array
                items:
                  $ref: '#/components/schemas/StagedRelease'
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
  /orgs/{organization}/retention:
    get:
      tags:
      - organizations
      summary: Get the retention policy of an organization
      operationId: get_orgs_organization_retention
      parameters:
      - $ref: '#/components/parameters/organization'
      responses:
        '200':
          description: The policy set here or null, the effective policy with its origin, and restorable releases.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - organizations
      summary: Set the retention policy of an organization
      operationId: put_orgs_organization_retention
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                keep:
                  type: integer
                  minimum: 1
                  description: The number of most recent releases to retain.
                keep_days:
                  type: integer
                  minimum: 1
                  description: The number of days to retain each release.
                only:
                  type: string
                  enum:
                  - prerelease
                  - all
                  - none
                dry_run:
                  type: boolean
                  description: Preview without saving. `plan` is a synonym.
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The policy, and the versions that it expires now, by package.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - organizations
      summary: Remove the retention policy of an organization
      operationId: delete_orgs_organization_retention
      parameters:
      - $ref: '#/components/parameters/organization'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: The policy is removed. A package then inherits its organization's policy.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/retention:
    get:
      tags:
      - packages
      summary: Get the retention policy of a package
      operationId: get_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The policy set here or null, the effective policy with its origin, and restorable releases.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - packages
      summary: Set the retention policy of a package
      operationId: put_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                keep:
                  type: integer
                  minimum: 1
                  description: The number of most recent releases to retain.
                keep_days:
                  type: integer
                  minimum: 1
                  description: The number of days to retain each release.
                only:
                  type: string
                  enum:
                  - prerelease
                  - all
                  - none
                dry_run:
                  type: boolean
                  description: Preview without saving. `plan` is a synonym.
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The policy, and the versions that it expires now, by package.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - packages
      summary: Remove the retention policy of a package
      operationId: delete_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: The policy is removed. A package then inherits its organization's policy.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/retention:
    get:
      tags:
      - packages
      summary: Get the retention policy of a package
      operationId: get_repos_repository_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      responses:
        '200':
          description: The policy set here or null, the effective policy with its origin, and restorable releases.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
      security:
      - key: []
      - bearer: []
      - basic: []
    put:
      tags:
      - packages
      summary: Set the retention policy of a package
      operationId: put_repos_repository_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      requestBody:
        required: true
        content:
          application/json:
            schema:
              type: object
              properties:
                keep:
                  type: integer
                  minimum: 1
                  description: The number of most recent releases to retain.
                keep_days:
                  type: integer
                  minimum: 1
                  description: The number of days to retain each release.
                only:
                  type: string
                  enum:
                  - prerelease
                  - all
                  - none
                dry_run:
                  type: boolean
                  description: Preview without saving. `plan` is a synonym.
          application/vnd.hex+erlang: {}
      responses:
        '200':
          description: The policy, and the versions that it expires now, by package.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
    delete:
      tags:
      - packages
      summary: Remove the retention policy of a package
      operationId: delete_repos_repository_packages_name_retention
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/otp'
      responses:
        '204':
          description: The policy is removed. A package then inherits its organization's policy.
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /packages/{name}/releases/{version}/restore:
    post:
      tags:
      - releases
      summary: Restore a release that expired within the last week
      operationId: post_packages_name_releases_version_restore
      parameters:
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The release.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
  /repos/{repository}/packages/{name}/releases/{version}/restore:
    post:
      tags:
      - releases
      summary: Restore a release that expired within the last week
      operationId: post_repos_repository_packages_name_releases_version_restore
      parameters:
      - $ref: '#/components/parameters/repository'
      - $ref: '#/components/parameters/name'
      - $ref: '#/components/parameters/version'
      - $ref: '#/components/parameters/otp'
      responses:
        '200':
          description: The release.
          content:
            application/json:
              schema:
                type: object
            application/vnd.hex+erlang: {}
        '400':
          $ref: '#/components/responses/BadRequest'
        '401':
          $ref: '#/components/responses/Unauthenticated'
        '403':
          $ref: '#/components/responses/Forbidden'
        '404':
          $ref: '#/components/responses/NotFound'
        '406':
          $ref: '#/components/responses/Unacceptable'
        '422':
          $ref: '#/components/responses/Invalid'
        '429':
          $ref: '#/components/responses/TooManyRequests'
        '503':
          $ref: '#/components/responses/Unavailable'
        '504':
          $ref: '#/components/responses/Unknown'
      security:
      - key: []
      - bearer: []
      - basic: []
components:
  securitySchemes:
    key:
      type: apiKey
      in: header
      name: Authorization
      description: The secret of an API key, without a scheme.
    bearer:
      type: http
      scheme: bearer
      description: An OAuth access token, or a key.
    basic:
      type: http
      scheme: basic
      description: Username and password, if Basic authentication is enabled.
  parameters:
    project:
      name: project
      in: path
      required: true
      description: The name of an application, in letters, digits, dots, `-` and `_`.
      schema:
        type: string
        minLength: 1
        maxLength: 128
    webhook:
      name: id
      in: path
      required: true
      description: The id of a webhook.
      schema:
        type: string
        minLength: 1
    invited:
      name: email
      in: path
      required: true
      description: The invited email address.
      schema:
        type: string
        minLength: 1
    delivery:
      name: delivery
      in: path
      required: true
      description: The event ID, as sent in `webhook-id`.
      schema:
        type: string
        minLength: 1
    publisher:
      name: id
      in: path
      required: true
      description: The id of a publisher.
      schema:
        type: string
        minLength: 1
    repository:
      name: repository
      in: path
      required: true
      description: 'The name of a repository: `hexpm`, or an organization.'
      example: forest
      schema:
        type: string
        minLength: 1
    name:
      name: name
      in: path
      required: true
      description: The name of a package.
      example: acorn
      schema:
        type: string
        minLength: 1
    version:
      name: version
      in: path
      required: true
      description: A version (SemVer).
      example: 1.0.0
      schema:
        type: string
        minLength: 1
    organization:
      name: organization
      in: path
      required: true
      description: The name of an organization.
      example: forest
      schema:
        type: string
        minLength: 1
    key:
      name: key
      in: path
      required: true
      description: The name of a key.
      example: laptop
      schema:
        type: string
        minLength: 1
    who:
      name: who
      in: path
      required: true
      description: A username, or a verified public email address.
      example: mara
      schema:
        type: string
        minLength: 1
    policy:
      name: policy
      in: path
      required: true
      description: The name of a policy.
      example: strict
      schema:
        type: string
        minLength: 1
    page:
      name: page
      in: query
      required: false
      description: The page number, starting at 1. A page past the end is empty.
      schema:
        type: integer
    per_page:
      name: per_page
      in: query
      required: false
      description: Entries on a page, at most 100.
      schema:
        type: integer
    search:
      name: search
      in: query
      required: false
      description: Free text and filters such as `name:`, `depends:` and `build_tool:`.
      schema:
        type: string
    sort:
      name: sort
      in: query
      required: false
      description: Sort order.
      schema:
        type: string
        enum:
        - name
        - recent_downloads
        - total_downloads
        - downloads
        - inserted_at
        - updated_at
    owner:
      name: owner
      in: query
      required: false
      description: The organization that is to own a new public package.
      schema:
        type: string
    replace:
      name: replace
      in: query
      required: false
      description: Whether a different tarball may replace an existing release. Defaults to false.
      schema:
        type: boolean
    downloads:
      name: downloads
      in: query
      required: false
      description: A sum, or a series by day or month.
      schema:
        type: string
        enum:
        - all
        - day
        - month
    downloads_after:
      name: downloads_after
      in: query
      required: false
      description: The first day of the series.
      schema:
        type: string
        format: date
    downloads_before:
      name: downloads_before
      in: query
      required: false
      description: The last day of the series.
      schema:
        type: string
        format: date
    otp:
      name: x-hex-otp
      in: header
      required: false
      description: A one-time password, with OAuth tokens and passwords.
      schema:
        type: string
  responses:
    BadRequest:
      description: The request is malformed.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Unauthenticated:
      description: Credentials are missing, wrong, or lack a permission; `www-authenticate` has details.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Forbidden:
      description: The caller is not allowed to do this.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    NotFound:
      description: Does not exist, or is hidden from this caller.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Unacceptable:
      description: None of the formats that the client accepts is available.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    TimedOut:
      description: The request body timed out.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    LengthRequired:
      description: The request needs a `Content-Length`.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Outdated:
      description: The resource has changed since the client read it.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    TooLarge:
      description: The body is too large.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Invalid:
      description: Invalid values.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    TooManyRequests:
      description: Too many requests.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Unavailable:
      description: Temporarily unavailable. Nothing was changed.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Conflict:
      description: The request conflicts with the current state.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    Unknown:
      description: The request timed out, but the change may still be applied.
      content:
        application/json:
          schema:
            $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
    OauthRefused:
      description: Refused, with an OAuth error code.
      content:
        application/json:
          schema:
            anyOf:
            - $ref: '#/components/schemas/OauthError'
            - $ref: '#/components/schemas/Error'
        application/vnd.hex+erlang: {}
  schemas:
    StagedStatus:
      type: object
      properties:
        status:
          type: string
          enum: [staged, approved, rejected, expired]
        has_docs:
          type: boolean
          description: Whether the upload includes documentation.
        name:
          type: string
        kind:
          type: string
          enum: [release, docs]
        approval_checksum:
          type: string
          description: Changes when the release or its docs are uploaded again.
        expires_at:
          type: string
          format: date-time
        version:
          type: string
        checksum:
          type: string
        html_url:
          type: string
        url:
          type: string
      required: [approval_checksum, checksum, expires_at, html_url, kind, name, status, url, version]
    StagedRelease:
      type: object
      properties:
        repository:
          type: string
        package:
          type: string
        version:
          type: string
        checksum:
          type: string
        has_docs:
          type: boolean
        docs_checksum:
          type: string
          description: The SHA-256 of the docs archive, or `none`.
        docs_only:
          type: boolean
          description: The release is published, and only its new docs wait for approval.
        publisher:
          type:
          - string
          - 'null'
        provenance:
          type:
          - object
          - 'null'
        approvals:
          type: array
          items:
            type: string
        needed:
          type: integer
        secrets:
          $ref: '#/components/schemas/SecretScan'
        html_url:
          type: string
        staged_at:
          type: string
        expires_at:
          type: string
    PublishingRules:
      type: object
      properties:
        secret_scan:
          type:
          - string
          - 'null'
          enum:
          - warn
          - block
          - 'off'
          - null
          description: The action when a release contains secrets. Applies to organizations only.
        immutable_releases:
          type: boolean
          description: Whether a release can be replaced or reverted only for an hour, or a day for a new package. Applies to organizations only.
        require_ci_mapping:
          type: boolean
          description: Whether approving a release from CI requires that the user who started the run is identified.
        secret_scan_ignore:
          type: array
          maxItems: 100
          items:
            type: string
          description: Glob patterns of files that are exempt from the secret scan.
        approvals:
          type: integer
          minimum: 0
          maximum: 2
          description: The number of approvals required from other users. Changing it requires a one-time password.
        lowering:
          type:
          - object
          - 'null'
          description: A pending request to lower the number of approvals, and its supporters.
    SecretScan:
      type: object
      properties:
        state:
          type: string
          enum:
          - clean
          - found
          - not scanned
        reason:
          type:
          - string
          - 'null'
          description: The reason why the scan is incomplete.
        findings:
          type: array
          items:
            type: object
            properties:
              key:
                type: string
                description: The owner and name of the API key, if the finding is an active key of this hub.
              file:
                type: string
              line:
                type:
                - integer
                - 'null'
                description: Null if the finding is based on the file name.
              kind:
                type: string
        ignore:
          type: array
          description: Patterns of files that the package exempts.
          items:
            type: string
        ignored:
          type: integer
        scanned_at:
          type:
          - string
          - 'null'
    Publisher:
      type: object
      description: A CI job that may publish a package.
      properties:
        created_by:
          type: string
          description: "`user:NAME`, `operator`, or `org:NAME` if the accountable user is unknown."
        id:
          type: string
        repository:
          type: string
        package:
          type: string
        issuer:
          type: string
        claims:
          type: object
          additionalProperties:
            type: string
        workflow:
          type:
          - string
          - 'null'
        environment:
          type:
          - string
          - 'null'
        repositories:
          type: array
          items:
            type: string
        pinned:
          type: object
          additionalProperties:
            type: string
        inserted_at:
          type: string
          format: date-time
    Error:
      type: object
      properties:
        status:
          type: integer
        message:
          type:
          - string
          - 'null'
        errors:
          description: Maps each field to a message or a nested map. Some organization routes return a string.
          type:
          - object
          - string
      required:
      - message
      - status
    OauthError:
      type: object
      properties:
        error:
          type: string
        error_description:
          type: string
      required:
      - error
      - error_description
    UserMinimal:
      type: object
      properties:
        username:
          type: string
        url:
          type: string
        email:
          type: string
      required:
      - url
      - username
    User:
      type: object
      properties:
        username:
          type: string
        full_name:
          type:
          - string
          - 'null'
        handles:
          type: object
          additionalProperties:
            type: string
        url:
          type: string
        email:
          type: string
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
      required:
      - handles
      - inserted_at
      - updated_at
      - url
      - username
    UserWithPackages:
      allOf:
      - $ref: '#/components/schemas/User'
      - type: object
        properties:
          owned_packages:
            type: object
            additionalProperties:
              type: string
          packages:
            type: array
            items:
              $ref: '#/components/schemas/PackageLink'
        required: []
    Me:
      allOf:
      - $ref: '#/components/schemas/UserWithPackages'
      - type: object
        properties:
          organizations:
            type: array
            items:
              type: object
              properties:
                name:
                  type: string
                role:
                  $ref: '#/components/schemas/Role'
              required:
              - name
              - role
        required:
        - organizations
    PackageLink:
      type: object
      properties:
        name:
          type: string
        repository:
          type: string
        url:
          type: string
        html_url:
          type: string
      required:
      - html_url
      - name
      - repository
      - url
    Role:
      type: string
      enum:
      - admin
      - write
      - read
    Level:
      type: string
      enum:
      - full
      - maintainer
    Owner:
      allOf:
      - $ref: '#/components/schemas/User'
      - type: object
        properties:
          level:
            $ref: '#/components/schemas/Level'
        required:
        - level
    Retirement:
      type: object
      properties:
        reason:
          type: string
          enum:
          - other
          - invalid
          - security
          - deprecated
          - renamed
        message:
          type:
          - string
          - 'null'
      required:
      - reason
    PackageMeta:
      type: object
      properties:
        description:
          type:
          - string
          - 'null'
        licenses:
          type: array
          items:
            type: string
        links:
          type: object
          additionalProperties:
            type: string
        maintainers:
          type: array
          items:
            type: string
      required:
      - description
      - licenses
      - links
      - maintainers
    Package:
      type: object
      properties:
        name:
          type: string
        repository:
          type: string
        url:
          type: string
        html_url:
          type: string
        docs_html_url:
          type:
          - string
          - 'null'
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
        latest_version:
          type:
          - string
          - 'null'
        latest_stable_version:
          type:
          - string
          - 'null'
        configs:
          type: object
          additionalProperties:
            type: string
        meta:
          $ref: '#/components/schemas/PackageMeta'
        releases:
          type: array
          items:
            type: object
            properties:
              version:
                type: string
              url:
                type: string
              has_docs:
                type: boolean
              inserted_at:
                type: string
                format: date-time
            required:
            - has_docs
            - inserted_at
            - url
            - version
        retirements:
          type: object
          additionalProperties:
            $ref: '#/components/schemas/Retirement'
        downloads:
          type: object
          additionalProperties:
            type: integer
        owners:
          type: array
          items:
            $ref: '#/components/schemas/UserMinimal'
        security_advisories:
          type: array
          items:
            $ref: '#/components/schemas/Advisory'
      required:
      - configs
      - docs_html_url
      - downloads
      - html_url
      - inserted_at
      - latest_stable_version
      - latest_version
      - meta
      - name
      - releases
      - repository
      - retirements
      - updated_at
      - url
    Release:
      type: object
      description: The response to a staged upload also has the fields of StagedStatus.
      properties:
        version:
          type: string
        checksum:
          type: string
        has_docs:
          type: boolean
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
        provenance:
          type:
          - object
          - 'null'
          description: The publisher and, for a CI job, the build source. Null if unknown.
          additionalProperties:
            type: string
        retirement:
          oneOf:
          - $ref: '#/components/schemas/Retirement'
          - type: 'null'
        package_url:
          type: string
        url:
          type: string
        html_url:
          type: string
        docs_html_url:
          type:
          - string
          - 'null'
        requirements:
          type: object
          additionalProperties:
            type: object
            properties:
              app:
                type: string
              requirement:
                type: string
              optional:
                type: boolean
            required:
            - app
            - optional
            - requirement
        configs:
          type: object
          additionalProperties:
            type: string
        meta:
          type: object
          properties:
            app:
              type: string
            build_tools:
              type: array
              items:
                type: string
            elixir:
              type:
              - string
              - 'null'
          required:
          - app
          - build_tools
        downloads:
          description: A total or a series of [date, count]. Null in publish responses.
          type:
          - integer
          - array
          - 'null'
        publisher:
          oneOf:
          - $ref: '#/components/schemas/UserMinimal'
          - type: 'null'
        security_advisories:
          type: array
          items:
            $ref: '#/components/schemas/Advisory'
      required:
      - checksum
      - configs
      - docs_html_url
      - downloads
      - has_docs
      - html_url
      - inserted_at
      - meta
      - package_url
      - publisher
      - requirements
      - retirement
      - updated_at
      - url
      - version
    Advisory:
      type: object
      properties:
        id:
          type: string
        summary:
          type: string
        aliases:
          type: array
          items:
            type: string
        published_at:
          type: string
          format: date-time
        modified_at:
          type: string
          format: date-time
        withdrawn_at:
          type:
          - string
          - 'null'
        cvss_vector:
          type:
          - string
          - 'null'
        cvss_score:
          type:
          - number
          - 'null'
        cvss_rating:
          type:
          - string
          - 'null'
        references:
          type: array
          items:
            type: object
            properties:
              type:
                type: string
              url:
                type: string
            required:
            - type
            - url
        affected:
          type: array
          items:
            type: string
        api_url:
          type: string
        html_url:
          type: string
      required:
      - affected
      - aliases
      - api_url
      - cvss_rating
      - cvss_score
      - cvss_vector
      - html_url
      - id
      - modified_at
      - published_at
      - references
      - summary
      - withdrawn_at
    Permission:
      type: object
      properties:
        domain:
          type: string
          enum:
          - api
          - package
          - releases
          - repositories
          - repository
          - fetch
          - docs
          - mcp
          - project
          - organization
          - hub
          - admin
          - publish
          - feed
          - badge
          description: '`publish`, `feed` and `badge` cannot be requested. They are issued to CI jobs and feed or badge URLs.'
        resource:
          type:
          - string
          - 'null'
      required:
      - domain
    Key:
      type: object
      properties:
        name:
          type: string
        authing_key:
          type: boolean
        secret:
          type:
          - string
          - 'null'
        permissions:
          type: array
          items:
            $ref: '#/components/schemas/Permission'
        revoke_at:
          type:
          - string
          - 'null'
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
        url:
          type: string
        last_use:
          type: object
          properties:
            used_at:
              type: string
              format: date-time
            ip:
              type: string
            user_agent:
              type: string
          required:
          - ip
          - used_at
          - user_agent
      required:
      - authing_key
      - inserted_at
      - name
      - permissions
      - revoke_at
      - secret
      - updated_at
      - url
    Organization:
      type: object
      properties:
        name:
          type: string
        billing_active:
          type: boolean
        seats:
          type:
          - integer
          - 'null'
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
      required:
      - billing_active
      - inserted_at
      - name
      - updated_at
    Member:
      type: object
      properties:
        username:
          type: string
        url:
          type: string
        email:
          type: string
        role:
          $ref: '#/components/schemas/Role'
      required:
      - role
      - url
      - username
    MemberFull:
      allOf:
      - $ref: '#/components/schemas/User'
      - type: object
        properties:
          role:
            $ref: '#/components/schemas/Role'
        required:
        - role
    Repository:
      type: object
      properties:
        name:
          type: string
        inserted_at:
          type:
          - string
          - 'null'
        updated_at:
          type:
          - string
          - 'null'
      required:
      - name
    AuditEntry:
      type: object
      properties:
        action:
          type: string
        user_agent:
          type: string
        params:
          type: object
      required:
      - action
      - params
      - user_agent
    PolicyOverride:
      type: object
      properties:
        action:
          type: string
          enum:
          - allow
          - deny
          - advisory
          - retirement
          - cooldown
        package:
          type: string
        requirement:
          type:
          - string
          - 'null'
        advisory_id:
          description: The advisory to override. Required for the `advisory` action.
          type:
          - string
          - 'null'
        retirement_reason:
          description: The retirement reason to override. Required for the `retirement` action.
          type:
          - string
          - 'null'
          enum:
          - other
          - invalid
          - security
          - deprecated
          - renamed
          - null
        comment:
          type:
          - string
          - 'null'
      required:
      - action
      - package
    InvitationInput:
      type: object
      properties:
        email:
          type: string
        role:
          type: string
          default: read
          enum:
          - read
          - write
          - admin
      required:
      - email
    Invitation:
      type: object
      properties:
        created_by:
          type: string
          description: "`user:NAME`, `operator`, or `org:NAME` if the accountable user is unknown."
        email:
          type: string
        role:
          type: string
        mailed:
          type: boolean
        link:
          type: string
        inserted_at:
          type: string
          format: date-time
        expires_at:
          type: string
          format: date-time
      required:
      - email
      - expires_at
      - inserted_at
      - mailed
      - role
    WebhookInput:
      type: object
      properties:
        url:
          type: string
          maxLength: 2000
        format:
          type: string
          description: The payload format. By default, it is inferred from the host of `url`.
          enum:
          - json
          - slack
          - teams
          - discord
        events:
          type: array
          description: Event types, such as `release.publish`, `release.*` or `*`.
          minItems: 1
          maxItems: 50
          items:
            type: string
      required:
      - url
    WebhookChange:
      type: object
      properties:
        events:
          type: array
          description: Event types, such as `release.publish`, `release.*` or `*`.
          minItems: 1
          maxItems: 50
          items:
            type: string
        active:
          type: boolean
        new_secret:
          type: boolean
          description: Rotate the secret. Deliveries are signed with both secrets for one day.
    SeverityCounts:
      type: object
      properties:
        critical:
          type: integer
        high:
          type: integer
        medium:
          type: integer
        low:
          type: integer
      required:
      - critical
      - high
      - low
      - medium
    Project:
      type: object
      properties:
        organization:
          type: string
        project:
          type: string
        ref:
          type: string
        ref_type:
          type: string
          enum:
          - branch
          - tag
          - merge_request
        uploaded_at:
          type: string
          format: date-time
        changed_at:
          type: string
          format: date-time
        html_url:
          type: string
        sbom_url:
          type: string
        repository:
          type: string
        package:
          type: string
        version:
          type: string
        latest_version:
          $ref: '#/components/schemas/LatestVersion'
        outdated:
          type: boolean
        ready_for_outage:
          description: Whether the hub held every dependency of the main branch at its last check.
          type: boolean
        refs:
          type: array
          items:
            type: string
        packages:
          type: integer
        worst:
          type:
          - string
          - 'null'
        findings:
          $ref: '#/components/schemas/SeverityCounts'
        incomplete:
          type: boolean
        checked_at:
          type:
          - string
          - 'null'
          format: date-time
      required:
      - changed_at
      - html_url
      - organization
      - project
      - ref
      - sbom_url
      - uploaded_at
    AcceptedAdvisory:
      type: object
      properties:
        organization:
          type: string
        project:
          type:
          - string
          - 'null'
        advisory:
          type: string
        reason:
          type: string
        expires_on:
          type: string
          format: date
        expired:
          type: boolean
        accepted_by:
          type: string
        accepted_at:
          type: string
          format: date-time
      required:
      - accepted_at
      - accepted_by
      - advisory
      - expired
      - expires_on
      - organization
      - project
      - reason
    AcceptedFinding:
      type: object
      properties:
        repository:
          type: string
        package:
          type: string
        version:
          type: string
        kind:
          type: string
        severity:
          type: string
        id:
          type: string
        aliases:
          type: array
          items:
            type: string
        text:
          type: string
        url:
          type:
          - string
          - 'null'
        reason:
          type: string
        expires_on:
          type: string
          format: date
      required:
      - aliases
      - expires_on
      - id
      - kind
      - package
      - reason
      - repository
      - severity
      - text
      - url
      - version
    UncheckedDependency:
      type: object
      properties:
        repository:
          type:
          - string
          - 'null'
        package:
          type: string
        version:
          type:
          - string
          - 'null'
        reason:
          type: string
        signature_failure:
          description: The cause and the next step, if the upstream's registry has a bad signature.
          type: string
      required:
      - package
      - reason
      - repository
      - version
    LockReason:
      type: object
      properties:
        aliases:
          type: array
          items:
            type: string
        kind:
          type: string
        severity:
          type: string
        id:
          type: string
        text:
          type: string
        url:
          type:
          - string
          - 'null'
      required:
      - id
      - kind
      - severity
      - text
      - url
    LockedRelease:
      type: object
      properties:
        repository:
          type: string
        package:
          type: string
        version:
          type: string
        severity:
          type: string
        reasons:
          type: array
          items:
            $ref: '#/components/schemas/LockReason'
        clean_version:
          type:
          - string
          - 'null'
        held_by:
          type: array
          items:
            type: string
        passing_version:
          description: For a release that fails the level in `fail`, the lowest compatible version that passes it.
          type:
          - string
          - 'null'
      required:
      - clean_version
      - held_by
      - package
      - passing_version
      - reasons
      - repository
      - severity
      - version
    LockFindings:
      type: object
      properties:
        organization:
          type: string
        project:
          type: string
        ref:
          type: string
        ref_type:
          type: string
          enum:
          - branch
          - tag
          - merge_request
        uploaded_at:
          type: string
          format: date-time
        changed_at:
          type: string
          format: date-time
        html_url:
          type: string
        sbom_url:
          type: string
        warnings:
          type: array
          items:
            type: string
        file:
          type: string
        packages:
          type: integer
        worst:
          type:
          - string
          - 'null'
        findings:
          type: array
          items:
            $ref: '#/components/schemas/LockedRelease'
        outcome:
          type: string
          enum:
          - passed
          - failed
          - incomplete
        accepted:
          type: array
          items:
            $ref: '#/components/schemas/AcceptedFinding'
        not_checked:
          type: array
          items:
            $ref: '#/components/schemas/UncheckedDependency'
        tls_only:
          description: Always empty.
          type: array
          items:
            type: string
        unconfirmed:
          description: The releases whose registry entry has no confirmed signature by an active key.
          type: array
          items:
            type: string
        stale:
          type: array
          items:
            type: string
        as_of:
          description: When the upstream last confirmed the oldest stale entry.
          type:
          - string
          - 'null'
          format: date-time
        not_judged:
          type: array
          items:
            type: string
      required:
      - file
      - findings
      - not_judged
      - packages
      - worst
    LockChange:
      type: object
      properties:
        package:
          type: string
        before:
          type:
          - string
          - 'null'
        after:
          type:
          - string
          - 'null'
      required:
      - after
      - before
      - package
    DayOfFindings:
      type: object
      properties:
        day:
          type: string
        critical:
          type: integer
        high:
          type: integer
        medium:
          type: integer
        low:
          type: integer
      required:
      - critical
      - day
      - high
      - low
      - medium
    LatestVersion:
      description: The newest stable release that is neither retired nor blocked, or null if none is known.
      type:
      - string
      - 'null'
    ProjectDependency:
      type: object
      properties:
        repository:
          type: string
        package:
          type: string
        version:
          type: string
        latest_version:
          $ref: '#/components/schemas/LatestVersion'
        outdated:
          type: boolean
      required:
      - latest_version
      - outdated
      - package
      - repository
      - version
    MissingDependency:
      type: object
      properties:
        repository:
          description: Null for a dependency that is not a Hex package.
          type:
          - string
          - 'null'
        package:
          type: string
        version:
          description: The version or Git commit. Null for an optional dependency that is not locked.
          type:
          - string
          - 'null'
        reason:
          type: string
          enum:
          - not_cached
          - not_mirrored
          - not_found
          - blocked
        text:
          type: string
      required:
      - package
      - reason
      - repository
      - text
      - version
    ProjectFindings:
      type: object
      properties:
        organization:
          type: string
        project:
          type: string
        ref:
          type: string
        ref_type:
          type: string
          enum:
          - branch
          - tag
          - merge_request
        uploaded_at:
          type: string
          format: date-time
        changed_at:
          type: string
          format: date-time
        html_url:
          type: string
        sbom_url:
          type: string
        file:
          type: string
        packages:
          type: integer
        worst:
          type:
          - string
          - 'null'
        findings:
          type: array
          items:
            $ref: '#/components/schemas/LockedRelease'
        outcome:
          type: string
          enum:
          - passed
          - failed
          - incomplete
        accepted:
          type: array
          items:
            $ref: '#/components/schemas/AcceptedFinding'
        not_checked:
          type: array
          items:
            $ref: '#/components/schemas/UncheckedDependency'
        tls_only:
          description: Always empty.
          type: array
          items:
            type: string
        unconfirmed:
          description: The releases whose registry entry has no confirmed signature by an active key.
          type: array
          items:
            type: string
        stale:
          type: array
          items:
            type: string
        as_of:
          description: When the upstream last confirmed the oldest stale entry.
          type:
          - string
          - 'null'
          format: date-time
        not_judged:
          type: array
          items:
            type: string
        refs:
          type: array
          items:
            type: string
        ready_for_outage:
          description: Whether the hub can serve every dependency without its upstreams.
          type: boolean
        missing:
          type: array
          items:
            $ref: '#/components/schemas/MissingDependency'
        dependencies:
          type: array
          items:
            $ref: '#/components/schemas/ProjectDependency'
        changes:
          type: array
          items:
            $ref: '#/components/schemas/LockChange'
        history:
          type: array
          items:
            $ref: '#/components/schemas/DayOfFindings'
      required:
      - changed_at
      - changes
      - file
      - findings
      - history
      - html_url
      - not_judged
      - organization
      - packages
      - project
      - ref
      - refs
      - sbom_url
      - uploaded_at
      - worst
    Webhook:
      type: object
      properties:
        created_by:
          type: string
          description: "`user:NAME`, `operator`, or `org:NAME` if the accountable user is unknown."
        id:
          type: string
        address:
          type: string
          description: The host and last four characters of the URL. The full URL is secret.
        format:
          type: string
        events:
          type: array
          description: Event types, such as `release.publish`, `release.*` or `*`.
          minItems: 1
          maxItems: 50
          items:
            type: string
        active:
          type: boolean
        off_because:
          type:
          - string
          - 'null'
        secret:
          type: string
          description: The signing secret. Returned only on creation or rotation.
        inserted_at:
          type: string
          format: date-time
        updated_at:
          type: string
          format: date-time
      required:
      - active
      - address
      - events
      - format
      - id
      - inserted_at
      - off_because
      - updated_at
    WebhookDelivery:
      type: object
      properties:
        id:
          type: string
        event:
          type: string
        state:
          type: string
          enum:
          - waiting
          - delivered
          - failed
          - given up
        attempts:
          type: integer
        status:
          type:
          - integer
          - 'null'
        duration_ms:
          type: integer
        answer:
          type: string
          description: The first kilobyte of the response.
        error:
          type:
          - string
          - 'null'
        next_try_at:
          type:
          - string
          - 'null'
          format: date-time
        inserted_at:
          type: string
          format: date-time
        tried_at:
          type:
          - string
          - 'null'
          format: date-time
      required:
      - attempts
      - event
      - id
      - inserted_at
      - state
    PolicyRules:
      type: object
      properties:
        repository:
          type: string
        advisory_min_severity:
          type:
          - string
          - 'null'
          enum:
          - none
          - low
          - medium
          - high
          - critical
          - null
        retirement_reasons:
          type: array
          items:
            type: string
            enum:
            - other
            - invalid
            - security
            - deprecated
            - renamed
        cooldown:
          type:
          - string
          - 'null'
        overrides:
          type: array
          items:
            $ref: '#/components/schemas/PolicyOverride'
      required:
      - repository
    PolicyInput:
      type: object
      properties:
        description:
          type:
          - string
          - 'null'
          maxLength: 500
        visibility:
          type: string
          enum:
          - private
          - public
        repositories:
          type: array
          items:
            $ref: '#/components/schemas/PolicyRules'
      required: []
    Rule:
      type: object
      properties:
        repository:
          type: string
        id:
          type: string
        kind:
          type: string
        pattern:
          type: string
        requirement:
          type:
          - string
          - 'null'
        value:
          type:
          - string
          - 'null'
        reason:
          type:
          - string
          - 'null'
        expires_on:
          type:
          - string
          - 'null'
        added_by:
          type: string
          enum:
          - hub
          - organization
        created_at:
          type: string
          format: date-time
      required:
      - added_by
      - id
      - kind
      - pattern
      - repository
    Policy:
      allOf:
      - $ref: '#/components/schemas/PolicyInput'
      - type: object
        properties:
          name:
            type: string
          url:
            type: string
          resource_url:
            type: string
          inserted_at:
            type: string
            format: date-time
          updated_at:
            type: string
            format: date-time
        required:
        - inserted_at
        - name
        - resource_url
        - updated_at
        - url
    Token:
      type: object
      properties:
        access_token:
          type: string
        token_type:
          type: string
          const: bearer
        expires_in:
          type: integer
        refresh_token:
          type: string
        scope:
          type: string
      required:
      - access_token
      - expires_in
      - scope
      - token_type
    DeviceAuthorization:
      type: object
      properties:
        device_code:
          type: string
        user_code:
          type: string
        verification_uri:
          type: string
        verification_uri_complete:
          type: string
        expires_in:
          type: integer
        interval:
          type: integer
      required:
      - device_code
      - expires_in
      - interval
      - user_code
      - verification_uri
      - verification_uri_complete
