/**
 * A real broker, and a browser that shows its dashboard. Whatever a page complains about, every request that it sends elsewhere,
 * and every parameter that the broker does not know are kept, and fail the test at its end.
 */
import assert from 'node:assert/strict';
import { LaneClient } from '@lanemq/client';
import { type Browser, type BrowserContextOptions, chromium, type Page } from 'playwright-core';
import { BrokerProcess, type BrokerSettings } from './broker-process.ts';
import { browserPath } from './chromium.ts';
import { operatorHeaders } from './tested-shards.ts';

/** The browser must not look for its maker's hosts: a closed network refuses them, many at a time. */
const flags = ['--disable-quic', '--disable-background-networking', '--disable-component-update', '--disable-sync'];
/** Only guards against a hang. */
const waitMs = 120_000;

export const phone: BrowserContextOptions = { viewport: { width: 360, height: 740 }, hasTouch: true, isMobile: true };

export class Stage {
  readonly broker: BrokerProcess;
  readonly client: LaneClient;
  readonly #browser: Browser;
  readonly #complaints: string[] = [];

  static async start(settings: BrokerSettings = {}): Promise<Stage> {
    const broker = await BrokerProcess.start(settings);
    return new Stage(
      broker,
      await chromium.launch({ executablePath: browserPath(), args: [...flags, '--disable-gpu'] }),
    );
  }

  private constructor(broker: BrokerProcess, browser: Browser) {
    this.broker = broker;
    this.#browser = browser;
    // The browser names no tenant.
    this.client = new LaneClient({ url: broker.url, headers: operatorHeaders, logger: null });
  }

  /** Shows a view, such as `#/queues`, to `use`, in a browser profile of its own. `origin` may be that of another broker. */
  async show<Result>(
    link: string,
    use: (page: Page) => Promise<Result>,
    options: BrowserContextOptions = {},
    origin = this.broker.url,
  ): Promise<Result> {
    const context = await this.#browser.newContext({ viewport: { width: 1440, height: 900 }, ...options });
    const page = await context.newPage();
    page.setDefaultTimeout(waitMs);
    page.on('console', (message) => {
      if (['error', 'warning'].includes(message.type())) this.#complaints.push(`${link}: ${message.text()}`);
    });
    page.on('pageerror', (error) => this.#complaints.push(`${link}: ${error.stack}`));
    page.on('request', (request) => {
      const url = request.url();
      if (!url.startsWith(origin) && !url.startsWith('data:')) this.#complaints.push(`${link} asked ${url}`);
    });
    page.on('response', (response) => {
      const warning = response.headers()['lanemq-warning'];
      if (warning !== undefined) this.#complaints.push(`${link}: ${response.url()}: ${warning}`);
    });
    try {
      await page.goto(`${origin}/${link}`);
      return await use(page);
    } finally {
      await context.close();
    }
  }

  /** @param expected complaints that belong to the test */
  async close(expected = /^$/): Promise<void> {
    await this.#browser.close();
    await this.client.close();
    await this.broker.dispose();
    assert.deepEqual(
      this.#complaints.filter((complaint) => !expected.test(complaint)),
      [],
    );
  }
}
