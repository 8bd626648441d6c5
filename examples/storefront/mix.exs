defmodule Storefront.MixProject do
  use Mix.Project

  def project do
    [
      app: :storefront,
      version: "0.1.0",
      elixir: "~> 1.14",
      description: "Checks out a shopping cart.",
      package: [organization: "acme", licenses: ["Proprietary"], links: %{}],
      deps: [{:invoices, "~> 1.0", repo: "acme"}]
    ]
  end
end
