// The pages that have no tab, and the services that this device does not use.

import type { Routes } from "../routes";
import { Icon } from "../ui/Icon";
import { Card, Page } from "../ui/layout";
import { Sentence } from "../ui/text";

export function More({ routes: { others, rare, unused } }: { routes: Routes }) {
  return (
    <Page title="More">
      <div class="tiles">
        {[...others, ...rare].map(({ path, title }) => (
          <a key={path} class="button" href={`#/${path}`}>
            <Icon name={path} />
            {title}
          </a>
        ))}
      </div>
      {unused.length > 0 && (
        <Card title="Not in use" about="A service joins the other pages once you use it.">
          <ul class="list">
            {unused.map(({ path, title, offer }) => (
              <li key={path}>
                <p>
                  <a class="row" href={`#/${path}`}>
                    <Icon name={path} />
                    {title}
                  </a>
                  <small>
                    <Sentence text={offer} />
                  </small>
                </p>
              </li>
            ))}
          </ul>
        </Card>
      )}
    </Page>
  );
}
