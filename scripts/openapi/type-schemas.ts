/** Converts TypeScript types and their comments to JSON Schema, with the compiler's type checker. */
import { fileURLToPath } from 'node:url';
import { API, type Checker, SymbolFlags, type Type, TypeFlags, type Symbol as TypeSymbol } from 'typescript/sync';
import { anyOf, reference, type Schema, type Schemas } from './schema.ts';

/** Numbers are 64-bit integers, except in fields with these names. */
const fractionalFields =
  /^(avg.*|.*Avg|(?!max).+PerSecond|maxPerSecond(PerPartition|PerAccount)?|perSecond|workerSeconds|share|median|lag_hours|heartbeatAgeMs|push|pop|ack|delta|min|max|last|value|where|seconds|ripe_at_or_before)$/;

/** Rates whose names are those of integers elsewhere, by the name of their type or of its field. */
const fractionalMembers = /^(Throttled|Limit)Reason\.limit$/;

class Converter {
  readonly named: Schemas = {};
  readonly #owners = new Map<string, Type>();
  readonly #checker: Checker;

  constructor(checker: Checker) {
    this.#checker = checker;
  }

  /** A module becomes an object with one property per export. */
  exportsOf(module: TypeSymbol): Schema {
    const entries = this.#checker.getExportsOfModule(module).map((each) => {
      const symbol = each.flags & SymbolFlags.Alias ? this.#checker.getAliasedSymbol(each) : each;
      const isModule = symbol.flags & SymbolFlags.Module;
      return [
        each.name,
        isModule ? this.exportsOf(symbol) : this.#object(this.#checker.getDeclaredTypeOfSymbol(symbol)),
      ];
    });
    return { properties: Object.fromEntries(entries.sort(([a], [b]) => (a < b ? -1 : 1))) };
  }

  #convert(type: Type, field: string): Schema {
    if (type.isErrorType()) throw new Error(`the type of ${field} does not compile`);
    if (type.flags & (TypeFlags.Unknown | TypeFlags.Never)) return {};
    if (type.flags & TypeFlags.Null) return { type: 'null' };
    if (type.isLiteralType())
      return { type: type.isNumberLiteralType() ? 'integer' : typeof type.value, enum: [type.value] };
    if (type.flags & TypeFlags.StringLike) return { type: 'string' };
    if (type.flags & TypeFlags.Number) {
      return fractionalFields.test(field) ? { type: 'number', format: 'double' } : { type: 'integer', format: 'int64' };
    }
    if (type.isUnionType()) return this.#union(type.getTypes(), field);
    if (type.isIntersectionType() && type.getTypes()[0].flags & TypeFlags.String) return { type: 'string' };
    if (type.isTypeReference() && this.#checker.isArrayLikeType(type)) {
      const items = this.#checker.getTypeArguments(type).map((each) => this.#convert(each, field));
      if (!this.#checker.isTupleType(type))
        return this.#named(type, type.getAliasSymbol(), () => ({ type: 'array', items: items[0] }));
      return { type: 'array', ...(items.length > 0 && { prefixItems: items }), items: {}, maxItems: items.length };
    }
    if (type.isObjectType() || type.isIntersectionType()) {
      return this.#named(type, type.getAliasSymbol() ?? type.getSymbol(), () => this.#object(type, field));
    }
    throw new Error(`${field} has the type ${this.#checker.typeToString(type)}, which is not JSON`);
  }

  #union(members: readonly Type[], field: string): Schema {
    const options: Schema[] = [];
    // In JSON, a `bigint` is a number.
    for (const member of members.filter(({ flags }) => !(flags & (TypeFlags.Undefined | TypeFlags.BigInt)))) {
      const schema = this.#convert(member, field);
      const same = options.find(({ type, enum: values }) => type === schema.type && (values ?? schema.enum));
      if (same === undefined) options.push(schema);
      else if (same.enum && schema.enum && same.type !== 'boolean') same.enum.push(...schema.enum);
      else delete same.enum;
    }
    return anyOf(options);
  }

  /** Refers to a type by its name. Anonymous types are inlined, as is a second type of the same name. */
  #named(type: Type, symbol: TypeSymbol | undefined, convert: () => Schema): Schema {
    if (symbol === undefined || symbol.name === '__type' || type.getAliasTypeArguments().length > 0) return convert();
    if (!this.#owners.has(symbol.name)) {
      this.#owners.set(symbol.name, type);
      this.named[symbol.name] = { ...this.#described(symbol), ...convert() };
    }
    return this.#owners.get(symbol.name) === type ? reference(symbol.name) : convert();
  }

  #object(type: Type, field = ''): Schema {
    const typeName = type.getSymbol()?.name ?? '__type';
    const owner = typeName === '__type' ? field : typeName;
    const fields = this.#checker.getPropertiesOfType(type);
    const types = fields.length === 0 ? [] : (this.#checker.getTypeOfSymbol(fields) as Type[]);
    const properties = fields.map((each, i) => [
      each.name,
      {
        ...this.#convert(types[i], fractionalMembers.test(`${owner}.${each.name}`) ? 'value' : each.name),
        ...this.#described(each),
      },
    ]);
    const required = fields.filter(({ flags }) => !(flags & SymbolFlags.Optional)).map(({ name }) => name);
    const [index] = this.#checker.getIndexInfosOfType(type);
    return {
      type: 'object',
      ...(required.length > 0 && { required }),
      ...(fields.length > 0 && { properties: Object.fromEntries(properties) }),
      ...(index && { additionalProperties: this.#convert(index.valueType, '') }),
    };
  }

  #described(symbol: TypeSymbol): Schema {
    const description = symbol.getDocumentationComment(this.#checker).replace(/\s+/g, ' ').trim();
    return description === '' ? {} : { description };
  }
}

/** Reads the exports of api.ts. `named` holds the object types that they refer to. */
export function readApiTypes(): { exported: Schemas; named: Schemas } {
  const source = (name: string) => fileURLToPath(new URL(`../../../scripts/openapi/${name}`, import.meta.url));
  const compiler = new API();
  try {
    const [{ checker, program }] = compiler
      .createSnapshot({ openProjects: [source('../tsconfig.json')] })
      .getProjects();
    const file = program.getSourceFile(source('api.ts'));
    const module = file && checker.getSymbolAtLocation(file);
    if (module === undefined) throw new Error('api.ts is not in the project');
    const converter = new Converter(checker);
    return { exported: converter.exportsOf(module).properties ?? {}, named: converter.named };
  } finally {
    compiler.close();
  }
}
