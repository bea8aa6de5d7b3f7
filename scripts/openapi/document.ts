/** Assembles the OpenAPI document. */
import type { Operation } from './operation-list.ts';
import { responsesOf } from './responses.ts';
import { referencedBy, type Schema, type Schemas } from './schema.ts';

const description =
  "The Queen MQ API with LaneMQ's extensions, and the Actionbase queue/v1 API. A 2xx response is sent once its effect " +
  'is on disk, except for ephemeral queues. Clients should ignore unknown response fields. A request that changes state ' +
  'gets 400 for a parameter or field that is not declared here. The binary request formats are not described here.';

const bearer = {
  type: 'http',
  scheme: 'bearer',
  description: "Required when authentication is on. An operation's `x-access` is the access level that it needs.",
};

function operationObject(operation: Operation, errors: Record<string, object>): object {
  const { tag, row, parameters, body, isBodyRequired } = operation;
  const [summary, ...details] = operation.description.split(/(?<=\.) /);
  return {
    tags: [tag],
    summary,
    ...(details.length > 0 && { description: details.join(' ') }),
    'x-access': row.access,
    ...(row.access === 'public' && { security: [] }),
    ...(parameters.length > 0 && { parameters }),
    ...(body && { requestBody: { required: isBodyRequired, content: { 'application/json': { schema: body } } } }),
    responses: responsesOf(operation, errors),
  };
}

/** Adds the extensions that Go's generators need to every object schema in a value. */
function addGoHints(value: unknown): void {
  if (typeof value !== 'object' || value === null) return;
  for (const each of Object.values(value)) addGoHints(each);
  const { type, properties = {}, required = [] } = value as Schema;
  if (!String(type).startsWith('object')) return;
  for (const [name, field] of Object.entries(properties)) {
    // Otherwise an unset field is sent as null, which resets a queue option or a quota.
    const isNullable = [field, ...(field.anyOf ?? [])].some((each) => each.type?.includes('null'));
    if (isNullable && !required.includes(name)) field['x-omitempty'] = true;
    // Some responses have a field in both snake case and camel case.
    const camel = name.replace(/_(.)/g, (_, letter) => letter.toUpperCase());
    if (camel !== name && camel in properties) field['x-go-name'] = `${camel[0].toUpperCase()}${camel.slice(1)}Alias`;
  }
}

/** One line per field of an operation or schema, which keeps diffs readable and the file small. */
function print(value: unknown, indent = '', key = ''): string {
  const isSplit = indent.length < 4 || (indent.length === 4 && key === 'properties');
  if (!isSplit || typeof value !== 'object' || value === null || Array.isArray(value)) return JSON.stringify(value);
  const lines = Object.entries(value).map(([name, each]) => `${indent} "${name}": ${print(each, `${indent} `, name)}`);
  return `{\n${lines.join(',\n')}\n${indent}}`;
}

export function documentText(operations: readonly Operation[], named: Schemas, version: string): string {
  const paths: Record<string, object> = {};
  const responses: Record<string, object> = {};
  for (const operation of operations) {
    for (const [i, path] of [operation.path, ...operation.aliases].entries()) {
      const operationId = i === 0 ? operation.id : `${operation.id}Alias${i}`;
      const method = operation.row.method.toLowerCase();
      paths[path] = { ...paths[path], [method]: { operationId, ...operationObject(operation, responses) } };
    }
  }
  addGoHints([paths, named]);
  return `${print({
    openapi: '3.1.0',
    info: { title: 'LaneMQ', version, description, license: { name: 'Apache-2.0', identifier: 'Apache-2.0' } },
    servers: [{ url: '.', description: 'The broker that serves this document, including any proxy prefix.' }],
    security: [{ bearer: [] }, {}],
    paths,
    components: { securitySchemes: { bearer }, responses, schemas: referencedBy([paths, responses], named) },
  })}\n`;
}
