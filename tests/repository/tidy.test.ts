/** Runs the rules of tests/support/tidy on the repository. Each failure says what to do instead; rules.test.ts tests the rules. */
import assert from 'node:assert/strict';
import { describe, it } from 'node:test';
import { fileURLToPath } from 'node:url';
import { importsGoOneWay } from '../support/tidy/cycle-rules.ts';
import {
  apiUsesStandardTerms,
  dependenciesAreExplained,
  flagsExist,
  linksResolve,
  namedSourcesExist,
} from '../support/tidy/document-rules.ts';
import { namesAreKebabCase, noFileIsDead, testsMirrorSources } from '../support/tidy/file-rules.ts';
import { importsAreDeclared, importsKeepToTheTable } from '../support/tidy/import-rules.ts';
import {
  cursorsAreWrittenInOnePlace,
  helpersHaveNoHooks,
  noMachineIsMentioned,
  nothingIsLeftForLater,
  pureFoldersStayPure,
} from '../support/tidy/source-rules.ts';
import { findingText, type Rule, readTree } from '../support/tidy/tree.ts';

const rules: Readonly<Record<string, Rule>> = {
  'imports keep to the table': importsKeepToTheTable,
  'imports go one way': importsGoOneWay,
  'imported packages are declared': importsAreDeclared,
  'pure folders ask nobody for time, chance, timers or output': pureFoldersStayPure,
  'cursors are written in one place': cursorsAreWrittenInOnePlace,
  'nothing is left for later without a reason': nothingIsLeftForLater,
  'nothing mentions the machine it was written on': noMachineIsMentioned,
  'every source is reached from an entry point': noFileIsDead,
  'every test mirrors a source or stands in a suite': testsMirrorSources,
  'helpers of tests have no top-level hooks': helpersHaveNoHooks,
  'files are named in kebab-case': namesAreKebabCase,
  'links between documents resolve': linksResolve,
  'sources named in documents exist': namedSourcesExist,
  'flags in documents exist': flagsExist,
  'the OpenAPI document uses standard terms': apiUsesStandardTerms,
  'every dependency is explained, and nothing else': dependenciesAreExplained,
};

describe('the tree is tidy', () => {
  const tree = readTree(fileURLToPath(new URL('../../../', import.meta.url)));
  for (const [promise, rule] of Object.entries(rules)) {
    it(promise, () => {
      const findings = rule(tree).map(findingText);
      assert.equal(findings.length, 0, `\n${findings.join('\n')}\n`);
    });
  }
});
