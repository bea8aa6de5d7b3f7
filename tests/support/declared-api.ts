/** The route table with what the OpenAPI document declares for each route. */
import { readFileSync } from 'node:fs';
import type * as table from '../../packages/broker/src/app/routes.ts';
import { declaredRoutes } from '../../scripts/openapi/declared-routes.ts';
import { brokerModule } from './broker-module.ts';

const document = JSON.parse(readFileSync(new URL('../../../packages/broker/openapi.json', import.meta.url), 'utf8'));
const declared = declaredRoutes(document);
const { routes } = await brokerModule<typeof table>('app/routes.js');

export const keyOf = ({ method, path }): string => `${method} ${path}`;

export const declaredOf = (key: string) => declared.find((each) => keyOf(each) === key.replace('**', '*'));

function operationOf(route) {
  const path = Object.keys(document.paths).find(
    (each) =>
      each.replace(/\{\w+\}/g, '*') === route.path.replace('**', '*') &&
      document.paths[each][route.method.toLowerCase()],
  );
  return document.paths[path][route.method.toLowerCase()];
}

export const resolved = (schema) => (schema.$ref ? document.components.schemas[schema.$ref.split('/').at(-1)] : schema);

export const bodySchemaOf = (route) => operationOf(route).requestBody?.content['application/json'].schema;

export const changingRoutes = routes
  .filter((route) => route.audit !== 'reading')
  .map((route) => {
    const { query, body } = declaredOf(keyOf(route));
    // The parameters that do not take every string.
    const typed = (operationOf(route).parameters ?? [])
      .filter((each) => each.in === 'query' && (resolved(each.schema).type !== 'string' || resolved(each.schema).enum))
      .map(({ name }) => name);
    return { ...route, query, typed, fields: body };
  });
