# Changes to openapi.yaml that keep the released signatures of the Go client.
overlay: 1.0.0
info: {title: Released signatures of the Go client, version: 1.0.0}
actions:
  - description: These methods were released without a params argument. A RequestEditorFn can add the query.
    target: $.paths['/v1/transactions/{id}'].parameters[?(@.name == 'owner')]
    remove: true
  - description: So was this one.
    target: $.paths['/v1/transactions'].post.parameters
    remove: true
  - description: The elements of Missed were released as an anonymous struct, whose fields are part of its identity.
    target: $.components.schemas.Missed.items.properties.rewound_from
    remove: true
  - description: The same applies to this field.
    target: $.components.schemas.Missed.items.properties.damaged
    remove: true
